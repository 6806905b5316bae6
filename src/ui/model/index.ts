/**
 * The model that the dashboard and the terminal UI share: routes, labels, shortcuts and live state.
 * It also runs in browsers, so it imports only types and errors from the API.
 */

export { describeActor, describeEvent } from "./actors.ts";
export { describeClusterBackup, findClusterBackupAlerts, listBackupRemedies } from "./backups.ts";
export {
  changeKinds,
  listNodeChanges,
  listQueueChanges,
  listServiceChanges,
  maxUiReplicas,
  mayChange,
  resolveAlertAction,
  type UiChange,
  withSuggestedReplicas,
} from "./changes.ts";
export type { Confirmation } from "./confirmations.ts";
export { groupPending } from "./effects.ts";
export { compileFilter, searchableText, splitAtMatches } from "./filter.ts";
export { followConfirmation } from "./follow-confirmation.ts";
export {
  followLogs,
  type LogInterruption,
  type LogSearch,
  type OpenLogStream,
} from "./follow-logs.ts";
export {
  formatAgeCell,
  formatCoresCell,
  formatCpuCell,
  formatCpuUseCell,
  formatImageCell,
  formatLatencyCell,
  formatPercentCell,
  formatRateCell,
  formatSizeCell,
  formatThroughputCell,
  missingValue,
  parseTimestamp,
  shortenImageDigest,
} from "./formats.ts";
export { findDestinations, type GoToDestination, listMirrorNamespaces } from "./go-to.ts";
export { describeAuditAction, listHistoryEntries, loadAuditRecords } from "./history.ts";
export { findKeyAction, type KeyAction, keyActions, keyBindings } from "./keys.ts";
export { type BufferedLogLine, describeOlderMatches, LogBuffer } from "./log-buffer.ts";
export { Mirror, newestFirst } from "./mirror.ts";
export { type NamespaceRow, namespaceRows } from "./namespaces.ts";
export {
  formatLineLogObject,
  formatLogObject,
  formatOutputObject,
  formatSlotLogObject,
  formatTaskObject,
  listNodeLabels,
  objectName,
  serviceOf,
  toServiceParams,
} from "./objects.ts";
export {
  failurePercent,
  MetricsIndex,
  metricsIntervalMs,
  type Polled,
  poll,
  pollMetrics,
} from "./polling.ts";
export { findServiceAlerts, mergeFindings } from "./related-alerts.ts";
export {
  describeRelease,
  describeReleaseCause,
  describeRemoval,
  isReleaseOffered,
  listChangedMembers,
  listSuspectMembers,
  summarizeMember,
} from "./releases.ts";
export { type Lifetime, reconnectForever } from "./retry.ts";
export { describeAbandonment, isRevisionOffered, isSuspectRevision } from "./revisions.ts";
export {
  listBreadcrumbs,
  resolveTaskRoute,
  routeToObject,
  routeToTask,
  type UiRoute,
} from "./routes.ts";
export { describeRun, describeSchedule, formatRunDuration } from "./runs.ts";
export { byName, SortedRows } from "./sorted-rows.ts";
export {
  clusterLabel,
  computeTotals,
  describeConnection,
  describeNodeState,
  describeOutage,
  describeServiceState,
  describeTaskState,
  describeTaskWithAlerts,
  disconnectedHint,
  firstServiceHint,
  formatPendingCount,
  formatSortedNames,
  formatTaskCounts,
  hasNodeProblem,
  hasServiceProblem,
  hasTaskProblem,
  isNodeReady,
  listTaskMarks,
  type Mark,
  maxMarks,
  type Phrase,
  problemsFirst,
  summarizeHealth,
  type TaskState,
  type Tone,
  taskMarks,
} from "./status-labels.ts";
export {
  findVolumeAlerts,
  hasVolumeProblem,
  loadVolumes,
  noVolumesHint,
  type VolumeRow,
  volumeRows,
  volumesIntervalMs,
} from "./volumes.ts";
export {
  type Condition,
  type ConnectionState,
  type OpenWatch,
  WatchClient,
} from "./watch-client.ts";
