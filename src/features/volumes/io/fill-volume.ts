import type { VolumeDefinition } from "../../../agent/runtime/index.ts";
import { movedInto, tarEntries } from "../../../agent/runtime/io/docker/volumes/tar-entries.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { storageKind } from "../../../model/spec/index.ts";
import type { OwnVolumes } from "./own-volumes.ts";
import type { VolumeParts } from "./volume-parts.ts";

type Filling = {
  readonly definition: VolumeDefinition;
  readonly archive: AsyncIterable<Uint8Array>;
  /** Files that are there may be deleted. */
  readonly replace: boolean;
  /** Until it resolves, the volume counts as incomplete. */
  readonly check: (wanted: Abortable) => Promise<void>;
};

/** Gives a volume of this machine the files of an archive, and no others. */
export async function fillVolume(
  parts: VolumeParts,
  own: OwnVolumes,
  filling: Filling,
  wanted: Abortable,
): Promise<void> {
  const { definition, archive, check } = filling;
  const { name } = definition;
  const { store } = own;
  const wasIncomplete = own.isIncomplete(name);
  const isNew = (await store.find(name, wanted)) === undefined;
  const volume = await store.create(definition, wanted);
  const kind = storageKind({ name: volume.driver, options: volume.options });
  // Somebody else's stays somebody else's.
  const anew = { ...volume, isForeign: !own.isOwn(volume) };
  if (kind === "engine" && wasIncomplete) {
    await own.erase(name, wanted);
    await store.create(anew, parts);
    await store.write(name, archive, wanted);
    await check(wanted);
    return await own.markComplete(name);
  }
  if (isNew && kind === "engine") return await fillNew(parts, own, filling, wanted);

  const what = `The volume ${name} on ${own.node}`;
  if (kind === "memory")
    throw new ApiError("invalid", `${what} is in memory, and empty at each start.`);
  const mustErase = await hasFiles(store.read(name, wanted));
  if (mustErase && kind !== "engine") {
    throw new ApiError(
      "conflict",
      `${what} has files that lie outside of the engine. Delete them there first.`,
    );
  }
  if (mustErase && !filling.replace) {
    throw new ApiError(
      "conflict",
      `${what} has files. To delete them for the new ones, add --replace.`,
    );
  }
  // What is there goes only once its successor lies on this machine, whole and readable.
  const { digest } = await parts.content.put(movedInto(".", archive), wanted);
  try {
    using _held = parts.content.hold([digest]);
    wanted.signal.throwIfAborted();
    // From here on there is no way back, so it goes on without whoever asked.
    await own.markIncomplete(name);
    if (mustErase) {
      await own.erase(name, parts).catch(async (error: unknown) => {
        if (error instanceof ApiError) await own.markComplete(name);
        throw error;
      });
      await store.create(anew, parts);
    }
    await store.write(name, parts.content.read(digest), parts);
    await check(parts);
    await own.markComplete(name);
  } finally {
    await parts.content.drop(digest);
  }
}

async function fillNew(
  parts: VolumeParts,
  own: OwnVolumes,
  { definition: { name }, archive, check }: Filling,
  wanted: Abortable,
): Promise<void> {
  await own.markIncomplete(name);
  try {
    await own.store.write(name, archive, wanted);
    await check(wanted);
  } catch (error) {
    await own.store.remove(name, parts).then(
      () => own.markComplete(name),
      (why: unknown) =>
        parts.logger.warn({ volume: name, reason: messageOf(why) }, "an incomplete volume stays"),
    );
    throw error;
  }
  await own.markComplete(name);
}

async function hasFiles(archive: AsyncIterable<Uint8Array>): Promise<boolean> {
  for await (const { path } of tarEntries(archive)) {
    if (path !== "./" && path !== "./lost+found/") return true;
  }
  return false;
}
