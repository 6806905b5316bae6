// How a proxy that cannot hand its ports over is ended without losing requests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { messageOf } from "../../../lib/index.ts";
import type { Listening } from "../../../lib/io/listening.ts";
import { runTool, toolEnvironment } from "../../../lib/io/run-tool.ts";
import type { NodeContext } from "../../../node/context.ts";

const table = "inet skein_upgrade";

/**
 * As it ends, the proxy closes each connection on which it has no request, though the next may be on
 * its way. So it is held until those that are in use have one waiting. No answer may be waiting then:
 * it would go out first, and leave its connection idle. So requests are dropped for a moment before,
 * and their senders repeat them while it is held. By a shell, which cannot die with the daemon.
 */
export async function stopBetweenRequests(
  pid: number,
  { settings, logger }: NodeContext,
): Promise<void> {
  const nft = (script: string) => (settings.names === "off" ? [] : [`nft '${script}' || failed=1`]);
  const steps = [
    ...nft(`add rule ${table} requests tcp flags & psh == psh drop`),
    "sleep 0.2",
    `kill -STOP ${pid}`,
    ...nft(`flush chain ${table} requests`),
    // TCP repeats after 0.2, 0.6 and 1.4 s.
    "sleep 0.8",
    `kill -TERM ${pid}`,
    `kill -CONT ${pid}`,
    'test -z "$failed"',
  ];
  const options = { detached: true, stdio: "ignore", env: toolEnvironment() } as const;
  const [status] = await once(spawn("/bin/sh", ["-c", steps.join("; ")], options), "exit");
  if (status !== 0)
    logger.warn({ status }, "requests could not be held back while the proxy stopped");
}

/**
 * Drops the first packet of who connects: that is sent again after a second, while a closed port
 * would be a failure. The kernel ends this by itself, should the daemon die.
 */
export async function delayNewcomers(
  sockets: readonly Listening[],
  { settings, logger }: NodeContext,
): Promise<AsyncDisposable | undefined> {
  if (settings.names === "off") return undefined;
  const ports = new Set(sockets.map(({ protocol, port }) => `${protocol} . ${port}`));
  const remove = `add table ${table}\ndelete table ${table}\n`;
  const add = `table ${table} {
    set ports { type inet_proto . inet_service; timeout 10s; elements = { ${[...ports].join(", ")} }; }
    chain requests { }
    chain input {
      type filter hook input priority -10;
      meta l4proto . th dport @ports jump requests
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
