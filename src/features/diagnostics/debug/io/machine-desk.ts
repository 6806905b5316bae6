// Both ends of the debug protocol: the log levels, settings and recent logs of a node.

import { open } from "node:fs/promises";
import { loadavg, release } from "node:os";
import { z } from "zod";
import { ApiError, type LogLevelsView } from "../../../../api/contract/index.ts";
import { logLevelsViewSchema } from "../../../../api/contract/observability/debug.ts";
import { redactSettings } from "../../../../api/server/for-strangers.ts";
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

/** Fits in one response together with the daemon's log. */
const proxyLogBytes = 128 * 1024;

const accountSchema = z.object({
  about: z.record(z.string(), z.unknown()),
  daemonLog: z.array(z.string()),
  proxyLog: z.array(z.string()),
});

/** A node's versions, settings and recent logs. */
export type Account = z.infer<typeof accountSchema>;

/** Queries the daemon and proxy of any node, and serves such queries for this node. */
export class MachineDesk {
  readonly #parts: DebugParts;

  constructor(parts: DebugParts) {
    this.#parts = parts;
  }

  /** Sorted by name. */
  get nodes(): readonly ClusterNode[] {
    const { nodes } = this.#parts.state.get();
    return [...nodes.values()].sort((a, b) => compareText(a.name, b.name));
  }

  /**
   * Reads or sets the log levels of the named nodes, or of all. An unreachable node gets an error
   * row.
   */
  async levels(
    names: string,
    { change, signal }: Abortable & { readonly change?: LevelChange },
  ): Promise<LogLevelsView[]> {
    const asked = names.split(",").filter((name) => name !== "");
    const unknown = asked.find((name) => !this.nodes.some((node) => node.name === name));
    if (unknown !== undefined) {
      throw new ApiError("not_found", `Node "${unknown}" not found. See: skein node ls`);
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
      settings: redactSettings(settings),
    };
    return { about, daemonLog: [...ownLog.recent], proxyLog: await lastLinesOf(paths.proxyLog) };
  }

  async #ownLevels(change: LevelChange | undefined, wanted: Abortable): Promise<LogLevelsView> {
    const { ownLog, settings, logger } = this.#parts;
    if (change !== undefined) {
      // Logged first, since the new level may suppress it.
      logger.warn({ to: change.level ?? "usual", forMs: change.forMs }, "log level changed");
      ownLog.levels.set(change);
    }
    const own = { node: settings.name, daemon: viewOf(ownLog.levels.inForce) };
    try {
      const proxy = viewOf(await this.#parts.proxy.logLevel(change, wanted));
      return { ...own, proxy, problem: null };
    } catch (error) {
      const isOld = codeOf(error) === "proxy_refused";
      const problem = isOld
        ? "Its proxy still runs the version from before the upgrade."
        : messageOf(error);
      return { ...own, proxy: null, problem };
    }
  }
}

function viewOf({ level, usual, untilMs }: LevelInForce): NonNullable<LogLevelsView["daemon"]> {
  return { level, usual, until: untilMs === undefined ? null : timeText(untilMs) };
}

/** Returns the last complete lines of a file. */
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
