import { render } from "preact";
import { App } from "./app";
import { LoginCode } from "./login_code";
import { isForCommand } from "./openid";
import "./style.css";

render(isForCommand() ? <LoginCode /> : <App />, document.body);
