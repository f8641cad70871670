const { Client } = require("kalzu-kvs");
const { createApp } = require("./app.js");

createApp(new Client()).then(({ app, close }) => {
  const server = app.listen(Number(process.env.PORT), process.env.HOST ?? "127.0.0.1");
  process.once("SIGTERM", () => server.close(close));
});
