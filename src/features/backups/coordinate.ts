// Takes the nodes of a project through one backup. See docs/design/storage.md.

import type { Abortable, Clock, Logger, NodeId } from "../../lib/index.ts";
import { type PauseParty, pauseTogether } from "../volumes/pause-together.ts";
import type { BackupCommand, BackupReply, Participant } from "./backup-protocol.ts";
import type { Moment } from "./order.ts";

export type Coordination = {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly readMoment: () => Moment;
  /** The command `join` of each node. */
  readonly nodes: ReadonlyMap<NodeId, BackupCommand & { readonly step: "join" }>;
  readonly connect: (node: NodeId) => Promise<Participant>;
  /** The others go on without that node. */
  readonly onFailure: (node: NodeId, error: unknown) => void;
  /** Backs up the data of nodes that cannot take part, while the others keep deleted files. */
  readonly backUpOutsiders?: (() => Promise<void>) | undefined;
};

export async function coordinateBackup(backup: Coordination, options: Abortable): Promise<void> {
  await using nodes = new Nodes(backup, options);
  // Joining in one order keeps the backups of two projects from waiting for each other.
  for (const node of [...backup.nodes.keys()].sort()) await nodes.join(node);
  const prepared = await nodes.runOnAll({ step: "prepare" });
  const volumes = [...backup.nodes.values()].flatMap((join) => join.volumes);
  if (volumes.length > 1 && prepared.some(({ runsCommand }) => runsCommand))
    await nodes.runOnAll({ step: "keep" });

  // A backup has every write before its time, and a dump or a save lacks those since it began.
  let moment = backup.readMoment();
  const saved = await nodes.runOnAll({ step: "save" });
  const hasSaved = saved.some(({ runsCommand }) => runsCommand);
  const sources = saved.reduce((sum, reply) => sum + (reply.sources ?? 0), 0);
  const isAlone = sources <= 1 && backup.backUpOutsiders === undefined;
  let problem: string | undefined;
  if (backup.backUpOutsiders) problem = "A node needs an upgrade.";
  else if (!isAlone) problem = findProblem(await nodes.runOnAll({ step: "stage" }));
  if (problem !== undefined) await nodes.runOnAll({ step: "keep" });
  await nodes.runOnAll({ step: "stop" });
  if (!hasSaved) moment = backup.readMoment();

  if (!isAlone) problem ??= await pauseTogether(backup.clock, nodes.listParties(), options);
  if (problem !== undefined) {
    backup.logger.info({ volumes, cause: problem }, "backing up in order, without a common pause");
    await nodes.runOnAll({ step: "keep" });
  }
  if (isAlone || problem !== undefined) await nodes.runOnAll({ step: "separate" });
  await backup.backUpOutsiders?.();
  const { atMs, isDateSuspect } = moment;
  await nodes.runOnAll({ step: "upload", atMs, isDateSuspect, isInstant: problem === undefined });
}

function findProblem(replies: readonly BackupReply[]): string | undefined {
  return replies.find(({ problem }) => problem !== undefined)?.problem;
}

/** The nodes that still take part. */
class Nodes implements AsyncDisposable {
  readonly #backup: Coordination;
  readonly #options: Abortable;
  readonly #participants = new Map<NodeId, Participant>();

  constructor(backup: Coordination, options: Abortable) {
    this.#backup = backup;
    this.#options = options;
  }

  async join(node: NodeId): Promise<void> {
    const command = this.#backup.nodes.get(node);
    try {
      this.#participants.set(node, await this.#backup.connect(node));
    } catch (error) {
      return await this.#drop(node, error);
    }
    if (command) await this.#run(node, command);
  }

  async runOnAll(command: BackupCommand): Promise<readonly BackupReply[]> {
    const replies = [...this.#participants.keys()].map((node) => this.#run(node, command));
    await Promise.allSettled(replies);
    return await Promise.all(replies);
  }

  listParties(): readonly PauseParty[] {
    return [...this.#participants.keys()].map((node) => ({
      settle: async () => (await this.#run(node, { step: "settle" })).problem,
      pause: () => this.#run(node, { step: "pause" }),
      capture: async () => (await this.#run(node, { step: "capture" })).problem,
    }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#participants.keys()].map((node) => this.#release(node)));
  }

  async #run(node: NodeId, command: BackupCommand): Promise<BackupReply> {
    try {
      const reply = await this.#participants.get(node)?.run(command, this.#options);
      // Its next backup need not wait for the uploads of the others.
      if (command.step === "upload") await this.#release(node);
      return reply ?? {};
    } catch (error) {
      await this.#drop(node, error);
      return {};
    }
  }

  async #drop(node: NodeId, error: unknown): Promise<void> {
    this.#options.signal.throwIfAborted();
    await this.#release(node);
    this.#backup.onFailure(node, error);
  }

  async #release(node: NodeId): Promise<void> {
    const participant = this.#participants.get(node);
    this.#participants.delete(node);
    await participant?.[Symbol.asyncDispose]();
  }
}
