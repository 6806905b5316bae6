// Finds the backups of a restored cluster's volumes, and has the cluster load them.

import type { ApiClient } from "../../../../api/client/client.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { type Abortable, codeOf, messageOf } from "../../../../lib/index.ts";
import { systemClock } from "../../../../lib/io/system.ts";
import { formatDuration } from "../../../../lib/units.ts";
import type { BackupSpec } from "../../../../model/spec/storage/protection-spec.ts";
import { perNodeSlot } from "../../../../model/state/index.ts";
import { Repository } from "../../../backups/io/repository.ts";
import { parseVolumeBackups } from "../../../backups/volume-snapshot.ts";
import { openEnvelope } from "../../../secrets/io/envelope.ts";
import { type PlannedData, planVolumes } from "../../plan-volumes.ts";
import type { RestoreContext } from "../state/context.ts";
import type { SavedState } from "./read-state.ts";

type Context = RestoreContext & { readonly client: Pick<ApiClient, "stream"> };
type Source = { readonly from: string; readonly credentials: string };

const progressIntervalMs = 30_000;

/** Reads every repository once. `store` needs the restored state, and returns what it left out. */
export async function prepareVolumes(
  context: Context,
  saved: SavedState,
  { given, untilMs }: { readonly given: Source; readonly untilMs: number | undefined },
) {
  const sources = new Map(
    Object.entries(saved.volumes).map(([name, spec]) => [name, findSource(saved, spec, given)]),
  );
  const listings = await listAll(saved, sources, context);
  const plan = planVolumes({
    ...saved.snapshot,
    storage: saved.content.storage ?? [],
    listings,
    untilMs,
  });
  const problems = [...listings].flatMap(([name, listing]) =>
    typeof listing === "string" ? `Cannot list the backups of ${name}. ${listing}` : [],
  );
  const repositories = [...new Set(sources.values().map(({ from }) => from))];
  return { ...plan, problems, repositories, store: () => restoreAll(context, plan.data, sources) };
}

/** For the state's own repository, the operator's address and keys are newer than the saved ones. */
function findSource(
  { content, seed, spec }: SavedState,
  { repository, secret }: BackupSpec,
  given: Source,
): Source {
  if (repository === spec.repository || repository === given.from) return given;
  const value = content.values?.find(
    ({ kind, name, isCurrent }) => kind === "secret" && name === secret && isCurrent,
  );
  const credentials =
    typeof value?.body === "object" ? openEnvelope(value, value.body, seed).toString() : "";
  return { from: repository, credentials };
}

/** By storage record, the backups in its repository, or the error message. */
async function listAll(
  { content }: SavedState,
  sources: ReadonlyMap<string, Source>,
  options: Abortable,
) {
  const cache = new Map<string, Promise<readonly BackupView[]>>();
  const listings = new Map<string, readonly BackupView[] | string>();
  for (const [name, source] of sources) {
    try {
      listings.set(
        name,
        await cache.getOrInsertComputed(JSON.stringify(source), () => listBackups(source, options)),
      );
    } catch (error) {
      options.signal.throwIfAborted();
      const { locations = [] } = content.storage?.find((each) => each.name === name) ?? {};
      // A repository is created with its first backup. One that existed may just not be mounted.
      const isUnused =
        codeOf(error) === "not_found" && !locations.some(({ backup }) => backup?.repositoryId);
      listings.set(name, isUnused ? [] : messageOf(error));
    }
  }
  return listings;
}

async function listBackups({ from, credentials }: Source, { signal }: Abortable) {
  const repository = new Repository({ address: from, secret: credentials, clock: systemClock });
  await repository.open({ signal });
  return parseVolumeBackups(await repository.snapshots({}, { signal }));
}

/** One at a time, so that the cluster can place each volume beside those that it is tied to. */
async function restoreAll(
  context: Context,
  data: readonly PlannedData[],
  sources: ReadonlyMap<string, Source>,
) {
  const { client, signal, note, now } = context;
  const { storage = [] } = await client.call("backup", { signal });
  // The rest was found on its host, or restored by an earlier run, and may have newer writes.
  const waiting = data.filter(({ name, location }) =>
    storage
      .find((each) => each.name === name)
      ?.locations.some(({ lost, nodeId }) => lost === "restored" && nodeId === location.nodeId),
  );
  const left = [
    ...waiting.filter(({ backup }) => backup === undefined),
    ...data.filter(({ location, backup }) => backup && location.slot === perNodeSlot),
  ];
  const restorable = waiting.flatMap(({ backup, ...rest }) => (backup ? { ...rest, backup } : []));
  for (const [i, each] of restorable.entries()) {
    const { volume, id, replica } = each.backup;
    const report = (text: string) => note(`[${i + 1}/${restorable.length}] ${volume}: ${text}\n`);
    const request = {
      params: { volume },
      body: { ...sources.get(each.name), id, replica },
      signal,
    };
    const startMs = now();
    using _progress = setInterval(
      () => report(`still downloading after ${formatDuration(now() - startMs)}`),
      progressIntervalMs,
    );
    try {
      let last: string | undefined;
      for await (const { step, node, warning } of client.stream("restoreVolumeBackup", request)) {
        if (step === "chosen") report(`downloading to ${node}`);
        if (warning) report(`warning: ${warning}`);
        last = step;
      }
      if (last !== "done") throw new Error("The connection ended early. See: skein status");
      report("restored");
    } catch (error) {
      signal.throwIfAborted();
      report("failed");
      left.push({ ...each, problem: messageOf(error) });
    }
  }
  return left;
}
