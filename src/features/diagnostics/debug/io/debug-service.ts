// Both ends of the debug protocol: the log levels, settings and recent logs of a node.

import { loadavg, release } from "node:os";
import { z } from "zod";
import { ApiError, type LogLevelsView } from "../../../../api/contract/index.ts";
import { logLevelsViewSchema } from "../../../../api/contract/observability/debug.ts";
import { redactSettings } from "../../../../api/server/bundle-redaction.ts";
import type { Abortable } from "../../../../lib/async.ts";
import { formatIsoTime } from "../../../../lib/format-time.ts";
import { messageOf } from "../../../../lib/index.ts";
import type { EffectiveLogLevel, LogLevelChange } from "../../../../lib/io/log-level.ts";
import { readTail } from "../../../../lib/io/open-file.ts";
import { type ClusterNode, compareText } from "../../../../model/state/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { describeRpcFailure, NetworkError, type UnaryClient } from "../../../../transport/index.ts";
import type { DebugRequest } from "./debug-protocol.ts";

type DebugDeps = Pick<
  NodeContext,
  "version" | "settings" | "paths" | "state" | "proxy" | "daemonLog" | "logger"
> & { readonly call: UnaryClient<DebugRequest, unknown> };

/** Fits in one response together with the daemon's log. */
const proxyLogBytes = 128 * 1024;

const debugInfoSchema = z.object({
  about: z.record(z.string(), z.unknown()),
  daemonLog: z.array(z.string()),
  proxyLog: z.array(z.string()),
});

/** A node's versions, settings and recent logs. */
export type NodeDebugInfo = z.infer<typeof debugInfoSchema>;

/** Queries the daemon and proxy of any node, and serves such queries for this node. */
export class DebugService {
  readonly #deps: DebugDeps;

  constructor(deps: DebugDeps) {
    this.#deps = deps;
  }

  /** Sorted by name. */
  get nodes(): readonly ClusterNode[] {
    const { nodes } = this.#deps.state.get();
    return [...nodes.values()].sort((a, b) => compareText(a.name, b.name));
  }

  /**
   * Reads or sets the log levels of the named nodes, or of all. An unreachable node gets an error
   * row.
   */
  async levels(
    names: string,
    { change, signal }: Abortable & { readonly change?: LogLevelChange },
  ): Promise<LogLevelsView[]> {
    const requested = names.split(",").filter((name) => name !== "");
    const unknown = requested.find((name) => !this.nodes.some((node) => node.name === name));
    if (unknown !== undefined) {
      throw new ApiError("not_found", `Node "${unknown}" not found. See: skein node ls`);
    }
    const fetchRow = async (node: ClusterNode) => {
      try {
        return logLevelsViewSchema.parse(
          await this.#call(node, { kind: "levels", change }, signal),
        );
      } catch (error) {
        return { node: node.name, daemon: null, proxy: null, problem: messageOf(error) };
      }
    };
    const chosen = this.nodes.filter(
      ({ name }) => requested.length === 0 || requested.includes(name),
    );
    return await Promise.all(chosen.map(fetchRow));
  }

  async fetchInfo(node: ClusterNode, { signal }: Abortable): Promise<NodeDebugInfo> {
    return debugInfoSchema.parse(await this.#call(node, { kind: "account" }, signal));
  }

  async #call({ id }: ClusterNode, request: DebugRequest, signal: AbortSignal): Promise<unknown> {
    try {
      return await this.#deps.call(id, request, { signal });
    } catch (cause) {
      if (!(cause instanceof NetworkError)) throw cause;
      throw new ApiError("unreachable", describeRpcFailure(cause, "It"), { cause });
    }
  }

  async handle(request: DebugRequest, options: Abortable): Promise<LogLevelsView | NodeDebugInfo> {
    if (request.kind === "levels") return await this.#localLevels(request.change, options);
    const { version, settings, paths, daemonLog } = this.#deps;
    const about = {
      versions: { skein: version, node: process.versions.node, kernel: release() },
      platform: `${process.platform}/${process.arch}`,
      isRoot: process.getuid?.() === 0,
      upSeconds: Math.round(process.uptime()),
      memoryBytes: process.memoryUsage(),
      loadAverage: loadavg(),
      logLevels: await this.#localLevels(undefined, options),
      settings: redactSettings(settings),
    };
    return {
      about,
      daemonLog: [...daemonLog.recent],
      proxyLog: await readLastLines(paths.proxyLog),
    };
  }

  async #localLevels(
    change: LogLevelChange | undefined,
    options: Abortable,
  ): Promise<LogLevelsView> {
    const { daemonLog, settings, logger } = this.#deps;
    if (change !== undefined) {
      // Logged first, since the new level may suppress it.
      logger.warn({ to: change.level ?? "usual", forMs: change.forMs }, "log level changed");
      daemonLog.levels.set(change);
    }
    const own = { node: settings.name, daemon: toLevelView(daemonLog.levels.effective) };
    try {
      const proxy = toLevelView(await this.#deps.proxy.logLevel(change, options));
      return { ...own, proxy, problem: null };
    } catch (error) {
      return { ...own, proxy: null, problem: messageOf(error) };
    }
  }
}

function toLevelView({
  level,
  usual,
  untilMs,
}: EffectiveLogLevel): NonNullable<LogLevelsView["daemon"]> {
  return { level, usual, until: untilMs === undefined ? null : formatIsoTime(untilMs) };
}

/** Returns the last complete lines of a file. */
async function readLastLines(path: string): Promise<string[]> {
  try {
    const { bytes, isPartial } = await readTail(path, proxyLogBytes);
    return bytes
      .toString()
      .split("\n")
      .slice(isPartial ? 1 : 0, -1);
  } catch (error) {
    return [messageOf(error)];
  }
}
