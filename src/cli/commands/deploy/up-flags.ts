import type { AppliedChanges, ServiceView } from "../../../api/contract/index.ts";
import { isJobMode, type Manifest, type ServiceSpec } from "../../../model/spec/index.ts";
import { namedServices } from "../../project/chosen-services.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";
import { parsePair } from "./change.ts";

type Changes = AppliedChanges["changes"];

/** `--scale web=3`: as if the file said so. */
export function withScales(manifest: Manifest, pairs: readonly string[]): Manifest {
  const scaled = new Map<ServiceSpec, ServiceSpec>();
  for (const { name, replicas } of pairs.map(parsePair)) {
    for (const spec of namedServices(manifest, [name])) {
      if (spec.mode.kind !== "replicated" || spec.autoscale !== undefined) {
        throw new CliError(
          "usage",
          `"${name}" has no fixed number of replicas: leave its --scale out.`,
        );
      }
      scaled.set(spec, { ...spec, mode: { ...spec.mode, replicas } });
    }
  }
  return { ...manifest, services: manifest.services.map((spec) => scaled.get(spec) ?? spec) };
}

/**
 * `--force-recreate`: restarts those of the services that were there `before` and that the changes
 * give no new containers anyway. A job is not run again.
 */
export async function withRestarts(
  { client, signal, note }: Session,
  changes: Changes,
  { before, isDryRun }: { readonly before: readonly ServiceView[]; readonly isDryRun: boolean },
): Promise<Changes> {
  const all: Changes = [];
  for (const change of changes) {
    const { namespace, name } = change;
    const old = before.find((each) => each.name === name);
    if (old?.job?.schedule === null && change.action === "none")
      note(
        `notice: ${name} is a job, and is not run again. For that: skein job run ${namespace}/${name}\n`,
      );
    if (
      old === undefined ||
      old.spec.isStopped ||
      isJobMode(old.spec.mode) ||
      (change.revision ?? 0) > old.revision
    ) {
      all.push(change);
      continue;
    }
    const request = {
      params: { namespace, name },
      query: { queue: "false" },
      body: { action: "restart" },
      signal,
    } as const;
    const restart = isDryRun ? undefined : await client.call("steerService", request);
    all.push({
      ...change,
      ...restart?.changes[0],
      action: "update",
      details: [...change.details, "new containers"],
    });
  }
  return all;
}
