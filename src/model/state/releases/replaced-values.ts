// Certificates, backups and other projects follow the current version of a secret or config. So a
// release records the current versions that it has replaced, and going back restores them.

import { diffMaps } from "../../../lib/persistent-map.ts";
import { certificateSecretsOf, type ServiceSpec, valueMountsOf } from "../../spec/index.ts";
import { isHalted, runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  findStoredValue,
  findValueVersion,
  storedValueKey,
  type VersionReference,
} from "../secrets/stored-values.ts";
import { listProjectServices } from "./project-services.ts";
import type { Release, ReplacedValue } from "./release-record.ts";

/** `inherited` are the values of the releases that go back together with this one. */
export function listReplacedValues(
  before: ClusterState,
  after: ClusterState,
  namespace: string,
  inherited: readonly ReplacedValue[],
): readonly ReplacedValue[] {
  const changes = diffMaps(before.values ?? new Map(), after.values ?? new Map());
  const own = changes.flatMap(({ before: old, after: value }): readonly ReplacedValue[] => {
    if (!old?.current || value === undefined || value.current === old.current) return [];
    const { kind, name, current: version } = value;
    const isCertificate = listProjectServices(before, namespace).some(({ spec }) =>
      spec.ingress.flatMap(certificateSecretsOf).includes(name),
    );
    return [
      { kind, name, previous: old.current, version, ...(isCertificate && { isCertificate }) },
    ];
  });
  return [...inherited, ...own];
}

/**
 * The versions that were current before the first of `releases`. `project` has the specs after
 * going back. A value stays if such a spec mounts it, if it is among `keptSecrets`, or if it was set
 * again since. A certificate goes back even then, because its renewal may be for other hosts.
 */
export function listValuesToRestore(
  state: ClusterState,
  releases: readonly Release[],
  project: readonly ServiceSpec[],
  keptSecrets: readonly string[],
): readonly VersionReference[] {
  const mounts = project
    .filter((spec) => !isHalted(spec) && !runsOncePerRevision(spec))
    .flatMap(({ template }) => valueMountsOf(template));
  const replaced = releases.flatMap(({ values = [] }) => values);
  return [...Map.groupBy(replaced, storedValueKey)].flatMap(([key, entries]) => {
    const [first] = entries;
    const current = first && findStoredValue(state, first)?.current;
    if (first === undefined || current === first.previous) return [];
    if (first.kind === "secret" && keptSecrets.includes(first.name)) return [];
    const target = { kind: first.kind, name: first.name, version: first.previous };
    const isNeeded = mounts.some(
      (mount) => storedValueKey(mount) === key && (mount.version ?? 0) > target.version,
    );
    const isOwn = first.isCertificate || entries.some(({ version }) => version === current);
    return isOwn && !isNeeded && findValueVersion(state, target)?.body ? [target] : [];
  });
}
