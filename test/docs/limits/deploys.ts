import {
  absentDependencyWaitMs,
  startingDependencyWaitMs,
} from "../../../src/agent/start-order.ts";
import {
  maxArchiveBytes,
  maxIndexBytes,
  maxRemoteCharts,
  maxUnpackedBytes,
} from "../../../src/automation/gitops/charts/remote-chart.ts";
import { syncTimeoutMinutes } from "../../../src/automation/gitops/controller/source-reconciler.ts";
import {
  fetchTimeoutMs,
  maxEncryptedFiles,
  maxMemoryBytes,
  maxOutputBytes,
  maxReleaseBytes,
  maxRepositoryBytes,
  maxRepositoryEntries,
  renderTimeoutMs,
} from "../../../src/automation/gitops/render/limits.ts";
import { maxCompletions } from "../../../src/compose/compile/deploy/compile-job.ts";
import { maxNamespaceLength, maxServices } from "../../../src/compose/parse-manifest.ts";
import { maxSyncBytes, maxSyncEntries } from "../../../src/features/file-sync/listing.ts";
import { formatBytes, formatSeconds } from "../../../src/lib/units.ts";
import { maxPodContainers, maxPriority } from "../../../src/model/spec/limits.ts";
import { maxValueBytes } from "../../../src/model/spec/storage/stored-value-spec.ts";
import { maxOwnedPerNamespace } from "../../../src/model/state/admission/policies.ts";
import { maxSourceResources } from "../../../src/model/state/automation/source-inventory.ts";
import { maxRecordsPerKind } from "../../../src/model/state/fsm/apply-automations.ts";
import { keptRevisions } from "../../../src/model/state/fsm/apply-rollback.ts";
import { maxEndedRuns } from "../../../src/model/state/job-run.ts";
import { maxReleases } from "../../../src/model/state/releases/record-releases.ts";
import { maxVersionRecords } from "../../../src/model/state/secrets/prune-stored-values.ts";
import { heldPerServiceMax } from "../../../src/proxy/io/limits.ts";
import { keptRuns } from "../../../src/scheduler/jobs/job.ts";

const count = (value: number) => value.toLocaleString("en-US");

export const limits: readonly (readonly [what: string, limit: string])[] = [
  ["Services in a Compose file", count(maxServices)],
  ["A namespace's name", `${maxNamespaceLength} characters`],
  ["Containers in a pod, including init containers", count(maxPodContainers + 1)],
  ["`x-priority`", `${-maxPriority} to ${maxPriority}`],
  ["Releases that a project keeps", count(maxReleases)],
  ["Earlier revisions that a service keeps for rollbacks", count(keptRevisions)],
  ["`replicas` of a job", count(maxCompletions)],
  ["Runs that a job keeps", `${maxEndedRuns}, and the output of the last ${keptRuns}`],
  [
    "The wait for `depends_on` after a reboot",
    `${formatSeconds(absentDependencyWaitMs)}, or ${formatSeconds(startingDependencyWaitMs)} for a service that is starting`,
  ],
  ["A secret", formatBytes(maxValueBytes.secret)],
  ["A config", formatBytes(maxValueBytes.config)],
  ["Versions of a secret that `up` recognises as old", count(maxVersionRecords)],
  ["A synced path", `${formatBytes(maxSyncBytes)} and ${count(maxSyncEntries)} entries`],
  ["Requests that wait for a sleeping service", `${count(heldPerServiceMax)} per proxy worker`],
  ["Names and ports that a token can claim for a namespace", count(maxOwnedPerNamespace)],
  ["Git sources", count(maxRecordsPerKind)],
  ["Services or objects of a Git source", count(maxSourceResources)],
  [
    "A commit of a Git source",
    `${formatBytes(maxRepositoryBytes)} and ${count(maxRepositoryEntries)} entries`,
  ],
  [
    "Time for a Git sync",
    `${syncTimeoutMinutes} min, with ${formatSeconds(fetchTimeoutMs)} to fetch the commit and ${formatSeconds(renderTimeoutMs)} to render it`,
  ],
  [
    "Manifests of a Git source, or the output of Helm, Kustomize or SOPS",
    formatBytes(maxOutputBytes),
  ],
  ["Memory of Helm, Kustomize or SOPS in a Git sync", formatBytes(maxMemoryBytes)],
  ["SOPS files of a Git source", count(maxEncryptedFiles)],
  [
    "Charts that a Git source downloads",
    `${maxRemoteCharts} of ${formatBytes(maxArchiveBytes)} each, and ${formatBytes(maxUnpackedBytes)} unpacked in all`,
  ],
  ["The index of a Helm repository", formatBytes(maxIndexBytes)],
  ["A Helm release, with its chart and values", `${formatBytes(maxReleaseBytes)}, compressed`],
];
