import { open } from "node:fs/promises";
import { loadavg, release } from "node:os";
import { z } from "zod";
import { ApiError, type LogLevelsView } from "../../../../api/contract/index.ts";
import { logLevelsViewSchema } from "../../../../api/contract/observability/debug.ts";
import { settingsForStrangers } from "../../../../api/server/for-strangers.ts";
import type { Abortable } from "../../../../lib/async.ts";
import { codeOf, messageOf } from "../../../../lib/index.ts";
import type { LevelChange, LevelInForce } from "../../../../lib/io/log-level.ts";
import { timeText } from "../../../../lib/time-text.ts";
import { type ClusterNode, compareText } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { describeFailure, NetworkError, type UnaryClient } from "../../../../transport/index.ts";
import type { DebugRequest } from "./debug-protocol.ts";

type DebugParts = Pick<
  NodeContext,
  "version" | "settings" | "paths" | "state" | "proxy" | "ownLog" | "logger"
> & { readonly call: UnaryClient<DebugRequest, unknown> };

/** With the daemon's own lines it fits into one answer. */
const proxyLogBytes = 128 * 1024;

const accountSchema = z.object({
  about: z.record(z.string(), z.unknown()),
  daemonLog: z.array(z.string()),
  proxyLog: z.array(z.string()),
});

/** What a machine tells of itself. */
export type Account = z.infer<typeof accountSchema>;

/** Asks any machine about its daemon and its proxy, and answers for this one. */
export class MachineDesk {
  readonly #parts: DebugParts;

  constructor(parts: DebugParts) {
    this.#parts = parts;
  }

  /** By name. */
  get nodes(): readonly ClusterNode[] {
    const { nodes } = this.#parts.state.get();
    return [...nodes.values()].sort((a, b) => compareText(a.name, b.name));
  }

  /** Of the machines with these names, or of all. One that does not answer has its row, too. */
  async levels(
    names: string,
    { change, signal }: Abortable & { readonly change?: LevelChange },
  ): Promise<LogLevelsView[]> {
    const asked = names.split(",").filter((name) => name !== "");
    const unknown = asked.find((name) => !this.nodes.some((node) => node.name === name));
    if (unknown !== undefined) {
      throw new ApiError("not_found", `There is no node "${unknown}". See: skein node ls`);
    }
    const rowOf = async (node: ClusterNode) => {
      try {
        return logLevelsViewSchema.parse(await this.#ask(node, { kind: "levels", change }, signal));
      } catch (error) {
        return { node: node.name, daemon: null, proxy: null, problem: messageOf(error) };
      }
    };
    const chosen = this.nodes.filter(({ name }) => asked.length === 0 || asked.includes(name));
    return await Promise.all(chosen.map(rowOf));
  }

  /** Rejects with why the machine gives none. */
  async account(node: ClusterNode, { signal }: Abortable): Promise<Account> {
    return accountSchema.parse(await this.#ask(node, { kind: "account" }, signal));
  }

  async #ask({ id }: ClusterNode, question: DebugRequest, signal: AbortSignal): Promise<unknown> {
    try {
      return await this.#parts.call(id, question, { signal });
    } catch (cause) {
      if (!(cause instanceof NetworkError)) throw cause;
      throw new ApiError("unreachable", describeFailure(cause, "It"), { cause });
    }
  }

  async answer(question: DebugRequest, wanted: Abortable): Promise<LogLevelsView | Account> {
    if (question.kind === "levels") return await this.#ownLevels(question.change, wanted);
    const { version, settings, paths, ownLog } = this.#parts;
    const about = {
      versions: { skein: version, node: process.versions.node, kernel: release() },
      platform: `${process.platform}/${process.arch}`,
      isRoot: process.getuid?.() === 0,
      upSeconds: Math.round(process.uptime()),
      memoryBytes: process.memoryUsage(),
      loadAverage: loadavg(),
      logLevels: await this.#ownLevels(undefined, wanted),
      settings: settingsForStrangers(settings),
    };
    return { about, daemonLog: [...ownLog.recent], proxyLog: await lastLinesOf(paths.proxyLog) };
  }

  async #ownLevels(change: LevelChange | undefined, wanted: Abortable): Promise<LogLevelsView> {
    const { ownLog, settings, logger } = this.#parts;
    if (change !== undefined) {
      // Before, so that a log that falls silent says why.
      logger.warn({ to: change.level ?? "usual", forMs: change.forMs }, "log level changed");
      ownLog.levels.set(change);
    }
    const own = { node: settings.name, daemon: viewOf(ownLog.levels.inForce) };
    try {
      const proxy = viewOf(await this.#parts.proxy.logLevel(change, wanted));
      return { ...own, proxy, problem: null };
    } catch (error) {
      const isOld = codeOf(error) === "proxy_refused";
      const problem = isOld ? "Its proxy runs since before the upgrade." : messageOf(error);
      return { ...own, proxy: null, problem };
    }
  }
}

function viewOf({ level, usual, untilMs }: LevelInForce): NonNullable<LogLevelsView["daemon"]> {
  return { level, usual, until: untilMs === undefined ? null : timeText(untilMs) };
}

/** Whole ones only. */
async function lastLinesOf(path: string): Promise<string[]> {
  try {
    await using file = await open(path);
    const position = Math.max(0, (await file.stat()).size - proxyLogBytes);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(proxyLogBytes), { position });
    return buffer
      .toString("utf8", 0, bytesRead)
      .split("\n")
      .slice(position > 0 ? 1 : 0, -1);
  } catch (error) {
    return [messageOf(error)];
  }
}
