// Implements `skein volume copy`, `export` and `import`.

import { hash } from "node:crypto";
import { createReadStream } from "node:fs";
import { resolve } from "node:path";
import { addAbortSignal } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { noteRestart, withProgress } from "../../../client/restore/volume-progress.ts";
import { createProgressReporter } from "../../../client/rollout/step-reporters.ts";
import type { BlobRef } from "../../../lib/blob-ref.ts";
import { batchChunks } from "../../../lib/chunks.ts";
import { messageOf } from "../../../lib/index.ts";
import { openPipe } from "../../../lib/io/pipe.ts";
import { formatBytes } from "../../../lib/units.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { qualifyWriteTarget } from "../../session/qualify-names.ts";
import { qualifyDataName } from "../../session/resolve-data.ts";
import { saveArchive } from "../../session/save-archive.ts";
import { type Session, show } from "../../session/session.ts";
import { confirmColocation } from "./confirm-colocation.ts";
import { listKnownVolumes } from "./volume.ts";

const blobBytes = 32 * 2 ** 20;
const fileChunkBytes = 512 * 1024;

type Flags = YesFlag & {
  readonly node?: string;
  readonly from?: string;
  readonly stop?: boolean;
  readonly replace?: boolean;
  readonly force?: boolean;
  readonly leaveUnnamed?: boolean;
  readonly detach?: boolean;
};

export type CopyFlags = Flags & { readonly to: string };

/** `skein volume copy VOLUME --to NODE`. Its name does not say that it stops services, so it asks. */
export async function copyVolume(session: Session, text: string, flags: CopyFlags): Promise<void> {
  const volume = await qualifyDataName(session, text, await listKnownVolumes(session));
  if (!flags.yes) await confirmStop(session, volume, flags);
  await transferVolume(session, volume, flags);
}

async function confirmStop(session: Session, volume: string, { from, to }: CopyFlags) {
  const { client, signal } = session;
  const { volumes } = await client.call("listVolumes", { signal });
  const sources = volumes.filter(
    ({ name, node, status }) =>
      name === volume && status === "used" && (from === undefined ? node !== to : node === from),
  );
  const services = [...new Set(sources.flatMap((source) => source.services))].join(", ");
  if (services === "") return;
  // A mistyped node fails here, before the question.
  await client.call("getNode", { params: { node: to }, signal });
  const effect = `This stops ${services} until ${volume} is copied, and then moves the tasks to ${to}.`;
  await confirm(session, {
    preview: `${effect}\n`,
    question: "Continue?",
    refusal: `${effect} Nothing was changed. Add --yes, or run the command in a terminal.`,
  });
}

/** Moves a volume that is in no pool, with its tasks. */
export async function transferVolume(
  session: Session,
  volume: string,
  { to, from, replace, leaveUnnamed, detach, yes }: CopyFlags,
): Promise<void> {
  const { client, signal } = session;
  await confirmColocation(session, volume, { to, yes });
  if (replace)
    await confirmDestructive(session, { yes }, "permanently deletes", () => [
      `the content of volume ${volume} on ${to}`,
    ]);
  const stream = client.stream("copyVolume", {
    params: { volume },
    body: { to, from, replace, leaveUnnamed },
    signal,
  });
  const steps = await Array.fromAsync(withProgress(session, stream));
  const volumes = [...new Set(steps.map((step) => step.volume))];
  const { node, services = [] } = steps[0] ?? {};
  show(
    session,
    { volumes, from: node, to, services },
    () => `copied ${volumes.join(", ")} to ${to} and verified the copy\n`,
  );
  session.note(
    services.length === 0
      ? `the original stays on ${node}; no task used it there, so none was moved. To see which copy is in use: skein volume ls\n`
      : `the original stays on ${node}. To delete it: skein volume rm ${volumes.join(" ")} --node ${node}\n`,
  );
  if (!detach) await waitUntilRunning(session, services);
}

/** `skein volume export VOLUME FILE`. The file appears only once it is complete. */
export async function exportVolume(
  session: Session,
  text: string,
  file: string,
  { node, stop, detach }: Flags,
): Promise<void> {
  const { client, signal } = session;
  const volume = await qualifyDataName(session, text, await listKnownVolumes(session));
  let size = 0;
  let source = "";
  let stopped: readonly string[] = [];
  async function* archive() {
    const stream = client.stream("exportVolume", {
      params: { volume },
      body: { node, stop },
      signal,
    });
    for await (const each of withProgress(session, stream)) {
      const { step, data, bytes = 0, services = [] } = each;
      size = bytes;
      source = each.node;
      if (data !== undefined) yield Buffer.from(data, "base64");
      if (step === "stopping") stopped = services;
      if (step !== "done" || services.length === 0) continue;
      const inUse = `${services.join(", ")} ran during the export, so the files may be inconsistent. To prevent that, add --stop`;
      session.note(`warning: ${each.warning ?? inUse}\n`);
    }
  }
  await saveArchive(session, batchChunks(archive(), fileChunkBytes), {
    file,
    isCompressed: /\.t?gz$/.test(file),
  });
  if (file === "-") {
    // The archive occupies stdout, so do not print rollout progress.
    if (stopped.length > 0) noteRestart(session, stopped.join(", "));
    return;
  }
  show(
    session,
    { volume, file, bytes: size },
    () => `exported ${volume} from ${source} (${formatBytes(size)}) to ${file}\n`,
  );
  if (!detach) await waitUntilRunning(session, stopped);
}

/** `skein volume import VOLUME FILE`. No task is stopped until the upload is complete. */
export async function importVolume(
  session: Session,
  text: string,
  file: string,
  { node, replace, force, detach, yes }: Flags,
): Promise<void> {
  const { client, signal } = session;
  const known = await listKnownVolumes(session);
  // --replace refers to an existing volume.
  const volume = replace
    ? await qualifyDataName(session, text, known)
    : await qualifyWriteTarget(session, text, known, { yes });
  const source = file === "-" ? "standard input" : file;
  if (replace)
    await confirmDestructive(session, { yes }, "permanently deletes", () => [
      `the current content of volume ${volume}, for every replica that uses it; its tasks stop until ${source} is imported`,
    ]);
  const report = createProgressReporter(session);
  const blobs: BlobRef[] = [];
  let size = 0;
  for await (const chunk of batchChunks(readArchive(session, file, { force }), blobBytes)) {
    const blob = { digest: `sha256:${hash("sha256", chunk)}`, size: chunk.length };
    await client.upload(blob, [chunk], { signal });
    blobs.push(blob);
    size += blob.size;
    report(`uploading ${source}`, `: ${formatBytes(size)}`);
    // Querying the earlier blobs keeps them from being garbage-collected during a long upload.
    await client.call("missingContent", {
      body: { digests: blobs.map(({ digest }) => digest) },
      signal,
    });
  }
  const stream = client.stream("importVolume", {
    params: { volume },
    body: { pieces: blobs, node, replace, force },
    signal,
  });
  const steps = await Array.fromAsync(withProgress(session, stream));
  const { node: on, services = [] } = steps[0] ?? {};
  show(
    session,
    { volume, node: on, bytes: size, services },
    () => `imported ${source} into ${volume} on ${on}\n`,
  );
  for (const warning of new Set(steps.flatMap((step) => step.warning ?? [])))
    session.note(`warning: ${warning}\n`);
  if (!detach) await waitUntilRunning(session, services);
}

/** Reads a tar archive. Gzip is detected from the content, since a pipe has no extension. */
async function* readArchive(
  { workingDirectory, signal }: Session,
  file: string,
  { force }: { readonly force: boolean | undefined },
): AsyncGenerator<Uint8Array> {
  const path = resolve(workingDirectory, file);
  try {
    const rest = batchChunks(
      addAbortSignal(
        signal,
        openPipe(path, file) ?? createReadStream(path, { highWaterMark: fileChunkBytes }),
      ),
      512,
    );
    const first: Buffer = (await rest.next()).value ?? Buffer.alloc(0);
    async function* all() {
      yield first;
      yield* rest;
    }
    // An archive without entries has only zeros, but so may a damaged file.
    const isEmpty = force && first.length >= 512 && first.every((byte) => byte === 0);
    if (first[0] === 0x1f && first[1] === 0x8b) yield* decompress(all());
    else if (isEmpty || first.toString("latin1", 257, 262) === "ustar") yield* all();
    else throw new Error("it is not a tar archive, plain or gzip");
  } catch (error) {
    throw new CliError(
      "usage",
      `Cannot read ${file}: ${messageOf(error)}. Name a readable .tar or .tar.gz file.`,
    );
  }
}

function decompress(packed: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const gunzip = createGunzip();
  pipeline(packed, gunzip).catch(() => undefined); // The reader receives the error.
  return gunzip;
}

export async function waitUntilRunning(
  session: Session,
  services: readonly string[],
): Promise<void> {
  for (const [namespace, keys] of Map.groupBy(services, (key) => key.slice(0, key.indexOf("/")))) {
    const names = new Set(keys.map((key) => key.slice(namespace.length + 1)));
    await followRollout(session, names, { namespace, isUpdate: false, changes: [] });
  }
}
