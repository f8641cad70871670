// The timeline is a file of its own that browsers load when it is first opened.
import { ApiError } from "../api/client";
import { Failure, Loading } from "../ui/parts";
import { useResource } from "../ui/resource";
import type { TimelineProps } from "./timeline";

export function LazyTimeline(props: TimelineProps) {
  const { data, error } = useResource("timeline", () =>
    import("./timeline").catch(() => {
      throw ApiError.own("The timeline could not be loaded", "Check that the node is running, and reload this page.");
    }),
  );
  if (data === undefined) return error === undefined ? <Loading /> : <Failure error={error} />;
  return <data.Timeline {...props} />;
}
