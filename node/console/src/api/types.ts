// The types of the HTTP API, generated from its OpenAPI document.
import type { components } from "./schema";

type Schemas = components["schemas"];

export type AuditEntry = Schemas["AuditEntry"];
export type AuditHead = Schemas["AuditHead"];
export type AuditPage = Schemas["AuditPage"];
export type Backup = Schemas["Backup"];
export type BackupStatus = Schemas["BackupStatus"];
export type Backups = Schemas["Backups"];
export type BatchResponse = Schemas["BatchResponse"];
export type ClusterStatus = Schemas["ClusterStatus"];
export type Conflict = Schemas["Conflict"];
export type ConflictVersion = Schemas["ConflictVersion"];
export type CreatedToken = Schemas["CreatedToken"];
export type Delivery = Schemas["Delivery"];
export type Deployment = Schemas["Deployment"];
export type DeploymentChange = Schemas["DeploymentChange"];
export type DeploymentDetails = Schemas["DeploymentDetails"];
export type DeploymentPreview = Schemas["DeploymentPreview"];
export type DeploymentRequest = Schemas["DeploymentRequest"];
export type Explanation = Schemas["Explanation"];
export type Group = Schemas["Group"];
export type GroupMember = Schemas["GroupMember"];
export type Health = Schemas["Health"];
export type ImportProblem = Schemas["ImportProblem"];
export type Instance = Schemas["Instance"];
export type ItemMetadata = Schemas["ItemMetadata"];
export type LinkStatus = Schemas["LinkStatus"];
export type Member = Schemas["Member"];
export type Members = Schemas["Members"];
export type Metadata = Schemas["Metadata"];
export type MetadataPatch = Schemas["MetadataPatch"];
export type NodeProblem = Schemas["NodeProblem"];
export type PeerStatus = Schemas["PeerStatus"];
export type PrefixUsage = Schemas["PrefixUsage"];
export type Problem = Schemas["Problem"];
export type Quota = Schemas["Quota"];
export type RecentVersion = Schemas["RecentVersion"];
export type Revision = Schemas["Revision"];
export type RollbackItem = Schemas["RollbackItem"];
export type RollbackPage = Schemas["RollbackPage"];
export type RollCall = Schemas["RollCall"];
export type Edge = Schemas["Edge"];
export type EdgeEvent = Schemas["EdgeEvent"];
export type EdgePrefix = Schemas["MirroredPrefix"];
export type EdgeStatus = Schemas["EdgeStatus"];
export type SiteStatus = Schemas["SiteStatus"];
export type RevokedTokens = Schemas["RevokedTokens"];
export type Token = Schemas["Token"];
export type TransferRequest = Schemas["TransferRequest"];
export type Transferred = Schemas["Transferred"];
export type UsageReport = Schemas["UsageReport"];
export type User = Schemas["User"];
export type UserInstances = Schemas["UserInstances"];
export type Validation = Schemas["Validation"];
export type WhoAmI = Schemas["WhoAmI"];
export type Written = Schemas["Written"];

/** With the metadata of the value if that was requested and there is one. */
export interface ListItem extends Partial<ItemMetadata> {
  /** The last segment of the key. */
  name: string;
  key: string;
  /** Whether the key has a value. */
  value: boolean;
  /** Whether there are keys below. */
  children: boolean;
}

export interface Page<T> {
  items: T[];
  /** The cursor of the next page; `null` on the last one. A page can be empty and still have one. */
  next: string | null;
}
