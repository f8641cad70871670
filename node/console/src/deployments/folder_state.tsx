// The deployment that a folder belongs to.
import { useEffect, useRef } from "preact/hooks";
import { isWithin } from "../api/client";
import { currentDeployments } from "../api/deployments";
import { placeLink } from "../router";
import { useApi } from "../ui/context";
import { count } from "../ui/parts";
import { useRefresh, useResource } from "../ui/resource";
import { DeploymentTable, REFRESH } from "./table";

/** `version` changes with the listed keys, which may mean drift or a new deployment. */
export function FolderState({ path, version }: { path: string; version: string }) {
  const api = useApi();
  const current = useResource(path, (signal) => currentDeployments(api, path, signal));
  useRefresh(current, REFRESH);
  const { data = [], error, reload } = current;
  const seen = useRef(version);
  useEffect(() => {
    if (seen.current !== version) reload();
    seen.current = version;
  }, [version, reload]);
  if (data.length === 0) return null;
  if (error !== undefined) return <p class="advice">The state of the deployment is not known. {error.message}</p>;
  const own = data.filter(({ prefix }) => isWithin(path, prefix));
  if (own.length > 0) return <DeploymentTable deployments={own} />;
  return <a href={placeLink("deployments", path)}>{count(data.length, "deployed prefix", "deployed prefixes")}</a>;
}
