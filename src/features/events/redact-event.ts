// Removes container output from events, for viewers and debug bundles.

import type { EventView } from "../../api/contract/index.ts";
import { redactMessage } from "../../api/views/redact.ts";
import { mask } from "../../model/reasons/mask.ts";
import { type Audience, redactPending } from "../../model/reasons/redact.ts";
import { describeEventReason, type EventReason, eventReasons } from "./reasons.ts";

/**
 * Whether an event without `failure` or `pending` keeps its message. False where the message can
 * quote a container or another program. A new reason does not compile until it is listed.
 */
const isMessagePublic: Readonly<Record<EventReason, boolean>> = {
  ReleaseStarted: true,
  ReleaseSucceeded: true,
  ReleaseSuperseded: true,
  ReleaseFailed: true,
  ReleaseRolledBack: true,
  ServiceCreated: true,
  ServiceUpdated: true,
  ServiceChanged: true,
  ServiceScaled: true,
  ServiceAsleep: true,
  ServiceWoken: true,
  LoadUnknown: true,
  ServiceRestarted: true,
  ServiceStopped: true,
  ServiceStarted: true,
  ServiceRemoved: true,
  RolledOut: true,
  RolloutPaused: true,
  RolloutStalled: true,
  RolloutHalted: true,
  RolloutResumed: true,
  CanaryProven: true,
  CanaryWaits: true,
  TrafficMoved: true,
  RolledBack: true,
  RolledBackWithRelease: true,
  RollbackRequested: true,
  Synced: true,
  SyncFailed: false,
  SourceSuspended: true,
  SourceResumed: true,
  SourceRemoved: true,
  FilesKept: true,
  FieldIgnored: false,
  PolicyWarned: true,
  PolicyRefused: true,
  CallsRefused: true,
  Placed: true,
  Moved: true,
  Stopping: true,
  Pending: false,
  BackingOff: false,
  Started: true,
  StartFailed: false,
  Healthy: true,
  Unhealthy: false,
  OOMKilled: true,
  HookFailed: false,
  NetworkDegraded: true,
  DependencyTimeout: true,
  EngineWarned: false,
  Restarted: false,
  Completed: true,
  Failed: false,
  Stopped: true,
  VolumeCopied: true,
  VolumeImported: true,
  VolumeUnpooled: true,
  VolumeConverted: true,
  VolumeMoved: true,
  VolumeFailedOver: true,
  VolumeRestored: true,
  RestorePointDeleted: true,
  ReplacedDataDeleted: true,
  StandbyInSync: true,
  StandbyOutOfSync: true,
  VolumeWorkFailed: false,
  VolumeNotReady: false,
  VolumeBackedUp: true,
  VolumeBackupFailed: false,
  BackupMaintenanceFailed: false,
  VolumeExported: true,
  VolumeExportFailed: false,
  VolumeLost: true,
  VolumeRemoved: true,
  VolumeReclaimFailed: false,
  VolumeUnexpected: true,
  DirectoryMade: true,
  RunStarted: true,
  RunSucceeded: true,
  RunFailed: true,
  RunSkipped: true,
  RunReplaced: true,
  ScheduleSuspended: true,
  ScheduleResumed: true,
  ClusterCreated: true,
  ClusterNamed: true,
  NodeJoined: true,
  NodeChanged: true,
  NodeLabelled: true,
  NodeDraining: true,
  NodeDrained: true,
  NodeCordoned: true,
  NodeUncordoned: true,
  NodeResumed: true,
  NodeShuttingDown: true,
  NodeReturned: true,
  NodeOverdue: true,
  NodeRemoved: true,
  NodeRequested: true,
  NodeRequestFailed: true,
  NodeHookFailed: true,
  NodeIdle: true,
  NodeKept: true,
  NodeSuspect: true,
  NodeFailed: true,
  NodeLeft: true,
  NodeAlive: true,
  NodeIsolated: true,
  NodeConnected: true,
  DaemonStarted: true,
  UpgradeFailed: false,
  LeaderChanged: true,
  VotersChanged: true,
  VoterLimitChanged: true,
  QuorumLost: true,
  QuorumRegained: true,
  TokenCreated: true,
  TokenRevoked: true,
  ValueSet: true,
  ValueRemoved: true,
  CertificateOrdered: true,
  CertificateIssued: true,
  CertificateFailed: true,
  IntentQueued: true,
  IntentAgreed: true,
  IntentRefused: true,
  IntentCancelled: true,
  EventsLost: true,
};

export function redactEvent(event: EventView, audience: Audience): EventView {
  if (event.failure !== undefined) return redactMessage(event, audience);
  if (event.pending !== undefined) {
    const pending = redactPending(event.pending);
    return { ...event, message: pending.message, pending };
  }
  if (!Object.hasOwn(eventReasons, event.reason)) return { ...event, message: mask };
  const reason = event.reason as EventReason;
  return isMessagePublic[reason]
    ? event
    : { ...event, message: describeEventReason(eventReasons[reason]) };
}

/** For a token of some namespaces, from which the audit log also hides who changed a node. */
export function hideClusterActor(event: EventView): EventView {
  if (event.namespace !== null) return event;
  const { by: _by, ...rest } = event;
  return rest;
}

export function redactEvents<View extends { readonly events: EventView[] }>(
  view: View,
  audience: Audience,
): View {
  return { ...view, events: view.events.map((event) => redactEvent(event, audience)) };
}
