// The views that the first page does not need. They become one file, since the node's program lists each file by name.
export { AccountsPage } from "./accounts/page";
export { ClusterPage } from "./cluster/page";
export { DeploymentsPage } from "./deployments/page";
export { EdgesPage } from "./edges/page";
export { ConflictsPage } from "./keys/conflicts";
export { Search } from "./scans/search";
export { Timeline } from "./timeline/timeline";
export { Usage } from "./usage/usage";
