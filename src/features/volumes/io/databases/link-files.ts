// Holds the files of data that is too large to copy for each backup. See docs/design/storage.md.

import { randomUUID } from "node:crypto";
import { mkdir, realpath, stat, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import { isPathWithin, readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { Semaphore } from "../../../../lib/semaphore.ts";
import { pauseLimitMs } from "../../pause-together.ts";
import { copyDirectoryAttributes } from "./copy-attributes.ts";
import {
  type Copier,
  type ListContainers,
  type PauseDeps,
  repeatPass,
  settleMs,
} from "./copy-paused.ts";
import type { LinkHistory } from "./ctime-log.ts";
import type { LinkedTree } from "./link-mirror.ts";
import { createStagingDirectory, outsideLinkName } from "./staging.ts";

type Request = {
  /** The directory of staged copies. */
  readonly parent: string;
  readonly trees: readonly Pick<LinkedTree, "root" | "except">[];
  readonly listContainers: ListContainers;
  /** By root, of the volume's last backup. Disposal puts those of this one in their place. */
  readonly histories: Map<string, LinkHistory>;
};

/** Disposal deletes the links. */
export type LinkedFiles = AsyncDisposable &
  Copier & {
    /** The directory that has the trees under their absolute paths. */
    readonly base: string;
    /** From now on, passes follow each other, and no link to a deleted file is removed. */
    keepDeleted(): void;
    /** Returns whether restic would miss a change if it ignored the ctimes. */
    finish(): Promise<{ readonly needsCtime: boolean }>;
  };

/** The time between passes. A file that lasts longer than this and two passes is kept. */
const keepIntervalMs = 100;

/** Makes the first pass. @throws Error if the files cannot be linked. */
export async function linkFiles(
  deps: PauseDeps & Abortable,
  { parent, trees, listContainers, histories }: Request,
  options: Abortable,
): Promise<LinkedFiles> {
  await using held = new AsyncDisposableStack();
  const { clock } = deps;
  const earlier = new Map(histories);
  histories.clear();
  const base = await createBase(await createStagingDirectory(parent, held), trees[0]?.root ?? "");
  const linked = trees.map(({ root, except }) => {
    return { root, except, links: base + root, history: earlier.get(root) };
  });
  const { startLinkThread } = await import("./mirror-thread.ts");
  const thread = held.use(startLinkThread(linked));
  let isFinished = false;
  held.defer(async () => {
    // The backup has ended by now. Without a history, the next one reads all files.
    if (!isFinished) return;
    try {
      for (const [root, history] of await thread.call("release", deps))
        histories.set(root, history);
    } catch (error) {
      deps.logger.warn({ error: messageOf(error) }, "the next backup has to read all files again");
    }
  });
  const turn = new Semaphore(1);
  let keeping: Promise<void> | undefined;
  const update = async (isFinal = false) => {
    using _turn = await turn.acquire(options);
    const [settledBeforeMs, keepsDeleted] = [Date.now() - settleMs, keeping !== undefined];
    await thread.call("update", options, { settledBeforeMs, keepsDeleted, isFinal });
  };
  const done = held.adopt(new AbortController(), (controller) => controller.abort());
  const keep = async () => {
    for (;;) {
      await clock.sleep(keepIntervalMs, done);
      await update();
    }
  };
  const finish = async () => {
    done.abort();
    if (keeping !== undefined) await update();
    const summaries = await thread.call("summarize", options);
    for (const [index, { root, links }] of linked.entries()) {
      const { directories = [] } = summaries[index] ?? {};
      await copyDirectoryAttributes({ root, copy: links }, directories, options);
    }
    isFinished = true;
    return { needsCtime: summaries.some(({ needsCtime }) => needsCtime) };
  };
  await update();
  return Object.assign(held.move(), {
    base,
    listContainers,
    settle: () => repeatPass(clock, pauseLimitMs, update),
    capture: () => update(true).then(() => undefined),
    keepDeleted: () => {
      // A pass that has failed ends the thread, so the last one fails too.
      keeping ??= keep().catch(() => undefined);
    },
    finish,
  });
}

/** A link cannot leave its mount, so data on another one gets a directory beside it. */
async function createBase(directory: string, root: string): Promise<string> {
  const mount = await identifyMount(root);
  if (mount === (await identifyMount(directory))) return directory;
  if (mount !== (await identifyMount(dirname(root))))
    throw new Error(`${root} is a mount point, so there is no place beside it for links.`);
  const outside = join(dirname(root), `.skein-backup-${randomUUID()}`);
  await symlink(outside, join(directory, outsideLinkName));
  await mkdir(outside, { mode: 0o700 });
  return outside;
}

/** The device tells the subvolumes of btrfs apart. */
async function identifyMount(path: string): Promise<string> {
  const real = await realpath(path);
  const enclosing = (await readMounts()).filter(({ at }) => isPathWithin(real, at));
  const depth = Math.max(...enclosing.map(({ at }) => at.length));
  return `${(await stat(real)).dev} ${real.slice(0, depth)}`;
}
