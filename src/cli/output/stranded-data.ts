import type { RouteResponse } from "../../api/contract/routes.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { shellQuoteIfNeeded } from "../../lib/index.ts";

type Removal = Pick<RouteResponse<"removeNode">, "storage" | "copies">;

/** Describes the data on nodes that leave the cluster, and the effect on its services. */
export function describeStrandedData({
  storage,
}: Removal): readonly { readonly which: string; readonly effect: string }[] {
  return storage.map(({ name, kind, services, replacement, standbys, backupAtMs }) => {
    const prefix =
      kind === "path" ? "in" : kind === "image" ? "in the anonymous volumes of" : "of volume";
    const users = services.join(", ") || "no service uses it now; one that does later";
    const project = findProject(services);
    const lost = storage.filter(
      (other) => other.backupAtMs && findProject(other.services) === project,
    );
    // Its services could not start on one of several volumes.
    const subject = project && lost.length > 1 ? `${project}/` : `${name} --from backup`;
    const remedy =
      backupAtMs === undefined
        ? `To start empty: skein volume reset ${shellQuoteIfNeeded(name)}`
        : `To use its backup of ${formatIsoTime(backupAtMs)}: skein volume restore ${subject}`;
    const otherwise = standbys
      ? `start on the standby on ${standbys.join(" or ")}, without the last writes. Unless that happens automatically: skein volume failover ${name}`
      : `wait until it is restored. ${remedy}`;
    const action = replacement ? `start on the backup imported on ${replacement}` : otherwise;
    return { which: `${prefix} ${name}`, effect: `${users} will ${action}` };
  });
}

function findProject(services: readonly string[]): string | undefined {
  return services[0]?.split("/")[0];
}

export function formatStrandedData(removal: Removal & { readonly name: string }): string {
  return describeStrandedData(removal)
    .map(({ which, effect }) => `the data ${which} stays behind on ${removal.name}: ${effect}\n`)
    .concat(
      (removal.copies ?? []).map(
        (copy) => `the cluster no longer has ${copy} on ${removal.name}\n`,
      ),
    )
    .join("");
}
