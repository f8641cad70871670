// Views that browsers load when they are first opened, which keeps the first page small.
import type { ComponentType } from "preact";
import { ApiError } from "../api/client";
import { Failure, Loading } from "./parts";
import { useResource } from "./resource";

type Views = typeof import("../views");

export function lazy<Props extends object>(choose: (views: Views) => ComponentType<Props>): ComponentType<Props> {
  return (props: Props) => {
    const { data: View, error } = useResource("view", () =>
      import("../views").then(choose, () => {
        throw ApiError.own("This view could not be loaded", "Check that the node is running, and reload this page.");
      }),
    );
    if (View === undefined) return error === undefined ? <Loading /> : <Failure error={error} />;
    return <View {...props} />;
  };
}
