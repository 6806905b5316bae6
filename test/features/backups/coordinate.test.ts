import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import type { BackupCommand, BackupReply } from "../../../src/features/backups/backup-protocol.ts";
import { coordinateBackup } from "../../../src/features/backups/coordinate.ts";
import {
  type NodeId,
  nodeId,
  randomBelow,
  seededRandom,
  silentLogger,
} from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";

const ids = ["c", "a", "b"].map(nodeId);

/** Returns what happened, in order. The nodes answer after random delays, fail, and miss pauses. */
async function simulate(seed: number, { hasOutsider = false } = {}) {
  const random = seededRandom(seed);
  const log: { readonly node: string; readonly step: string; readonly reply?: BackupReply }[] = [];
  const uploads: BackupCommand[] = [];
  const failed = new Set<string>();
  const open = new Set<NodeId>();
  const run = async (node: NodeId, command: BackupCommand) => {
    const { step } = command;
    for (let turns = randomBelow(random, 4); turns > 0; turns -= 1) await nextTurn();
    if (randomBelow(random, 40) === 0) throw new Error("down");
    const canMiss = ["stage", "settle", "capture"].includes(step);
    const reply = {
      sources: 1,
      ...(canMiss && randomBelow(random, 6) === 0 && { problem: "too slow" }),
    };
    log.push({ node, step, reply });
    if (step === "upload") uploads.push(command);
    return reply;
  };
  const join = { step: "join", set: "1", project: "shop", init: [] } as const;
  await coordinateBackup(
    {
      clock: { ...systemClock, sleep: async () => undefined },
      logger: silentLogger,
      readMoment: () => ({ atMs: log.length, logIndex: 0, isDateSuspect: false }),
      nodes: new Map(ids.map((node) => [node, { ...join, volumes: [node] }])),
      connect: async (node) => {
        open.add(node);
        return {
          run: (command) => run(node, command),
          [Symbol.asyncDispose]: async () => void open.delete(node),
        };
      },
      onFailure: (node) => void failed.add(node),
      backUpOutsiders: hasOutsider
        ? async () => void log.push({ node: "old", step: "outside" })
        : undefined,
    },
    { signal: new AbortController().signal },
  );
  return { log, uploads, failed, open };
}

t.test(
  "whatever fails, the other nodes upload data of one instant, or kept in order",
  async (t) => {
    const outcomes = new Set<string>();
    const faults: string[] = [];
    for (let seed = 1; seed <= 300; seed += 1) {
      const { log, uploads, failed, open } = await simulate(seed, { hasOutsider: seed % 10 === 0 });
      const check = (holds: boolean, rule: string) => holds || faults.push(`seed ${seed}: ${rule}`);
      const survivors = ids.filter((node) => !failed.has(node));
      const lastOf = (step: string) =>
        survivors.map((node) =>
          log.findLastIndex((each) => each.node === node && each.step === step),
        );
      const precedes = (first: readonly number[], second: readonly number[]) =>
        Math.min(...first, ...second) >= 0 && Math.max(...first) < Math.min(...second);
      check(open.size === 0, "each part has ended");
      check(uploads.length === survivors.length, "each survivor uploads");
      check(new Set(uploads.map((each) => JSON.stringify(each))).size <= 1, "with one time");
      const joined = log.filter(({ step }) => step === "join").map(({ node }) => node);
      check(joined.join() === joined.toSorted().join(), "nodes join in one order");
      const [upload] = uploads;
      if (upload?.step !== "upload" || survivors.length < 2) continue;
      const outside = log.findIndex(({ step }) => step === "outside");
      if (upload.isInstant) {
        check(outside < 0, "an old node is in no instant");
        check(precedes(lastOf("pause"), lastOf("capture")), "all pause before any captures");
        check(
          lastOf("capture").every((at) => !log[at]?.reply?.problem),
          "each pause has held",
        );
      } else {
        const databases = [...lastOf("separate"), ...(outside < 0 ? [] : [outside])];
        check(precedes(lastOf("keep"), databases), "files are kept before any database is read");
        check(precedes(databases, lastOf("upload")), "and until all have been");
      }
      outcomes.add(`${upload.isInstant} ${failed.size}`);
    }
    t.strictSame(faults, []);
    t.strictSame([...outcomes].sort(), ["false 0", "false 1", "true 0", "true 1"]);
  },
);
