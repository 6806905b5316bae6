import { spawn } from "node:child_process";
import { once } from "node:events";
import { messageOf, whenCell } from "../../kernel/index.ts";
import { type Listening, listeningSockets } from "../../kernel/io/listening.ts";
import { systemClock as clock } from "../../kernel/io/system.ts";
import { runTool } from "../../names/io/run-tool.ts";
import { proxyRevision } from "../../proxy/index.ts";
import { ControlConnection } from "../../proxy/io/control-connection.ts";
import type { ProxyClient } from "../../proxy/io/proxy-client.ts";
import { spawnProxy } from "../../proxy/io/spawn-proxy.ts";
import type { Base } from "../base.ts";
import { proxyCommand } from "../traffic/start-proxy.ts";

const pollMs = 20;
const loadTimeoutMs = 10_000;
const table = "inet skein_upgrade";

/**
 * Sees to it that the proxy is of this daemon's version, and says how. One that cannot hand over is
 * restarted only in an upgrade, for that cuts its long connections.
 */
export async function renewProxy(
  base: Base,
  proxy: ProxyClient,
): Promise<"kept" | "succeeded" | "restarted"> {
  const { mainPath, paths, signal } = base;
  using control = await ControlConnection.open(paths.proxySocket);
  const { pid, program, revision } = await control.request({ kind: "hello" }, { signal });
  if (program === mainPath && revision === proxyRevision) return "kept";
  const command = proxyCommand(mainPath, paths.proxySocket);
  const replaced = () => whenCell(proxy.pid, (now) => now !== pid, { signal });
  if (program !== undefined) {
    await control.request({ kind: "handOver", command }, { signal });
    await replaced();
    return "succeeded";
  }
  if (base.trial === undefined) return "kept";
  await refuseBroken(command, base);
  await using _delay = await delayNewcomers(await listeningSockets(pid), base);
  // It closes each connection on which it has read no request, though one may be on its way. So it
  // is held until those that are in use have one waiting. By a shell, which cannot die with us.
  const stop = `sleep 0.2; kill -STOP ${pid}; sleep 0.5; kill -TERM ${pid}; kill -CONT ${pid}`;
  await once(spawn("/bin/sh", ["-c", stop], { detached: true, stdio: "ignore" }), "exit");
  await replaced();
  await untilServing(base);
  return "restarted";
}

/** A proxy says a word when it has loaded, and then waits for its ports. */
async function refuseBroken(command: readonly string[], { paths }: Base): Promise<void> {
  const child = await spawnProxy(command, paths.proxyLog);
  const signal = AbortSignal.timeout(loadTimeoutMs);
  const hasLoaded = await Promise.race([
    once(child, "message", { signal }).then(() => true),
    once(child, "exit").then(() => false),
  ]).catch(() => false);
  child.kill("SIGKILL");
  if (!hasLoaded) throw new Error("it does not start");
}

async function untilServing({ paths, signal }: Base): Promise<void> {
  using control = await ControlConnection.open(paths.proxySocket);
  while ((await control.request({ kind: "hello" }, { signal })).tableVersion === 0) {
    await clock.sleep(pollMs, { signal });
  }
  // Answered after the rules for calls between services stand.
  await control.request({ kind: "names" }, { signal });
}

/**
 * Drops the first packet of who connects: that is sent again after a second, while a closed port
 * would be a failure. The kernel ends this by itself, should the daemon die.
 */
async function delayNewcomers(
  sockets: readonly Listening[],
  { settings, logger }: Base,
): Promise<AsyncDisposable | undefined> {
  if (settings.names === "off") return undefined;
  const ports = new Set(sockets.map(({ protocol, port }) => `${protocol} . ${port}`));
  const remove = `add table ${table}\ndelete table ${table}\n`;
  const add = `table ${table} {
    set ports { type inet_proto . inet_service; timeout 10s; elements = { ${[...ports].join(", ")} }; }
    chain input {
      type filter hook input priority -10;
      tcp flags & (syn | ack) != syn return
      meta l4proto . th dport @ports drop
    }
  }\n`;
  const nft = (script: string) =>
    runTool("nft", ["-f", "-"], script).then(
      () => undefined,
      (error: unknown) =>
        logger.warn(
          { error: messageOf(error) },
          "new connections may fail while the proxy restarts",
        ),
    );
  await nft(remove + add);
  return { [Symbol.asyncDispose]: () => nft(remove) };
}
