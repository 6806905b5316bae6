// Stops a proxy that does not support hot restart, without losing requests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { messageOf } from "../../../lib/index.ts";
import type { ListenerDescriptor } from "../../../lib/io/inherited-sockets.ts";
import { runTool, toolEnvironment } from "../../../lib/io/run-tool.ts";
import type { NodeContext } from "../../../node/context.ts";

const table = "inet skein_upgrade";

/**
 * On shutdown the proxy closes idle connections, even if their next request is in flight. So it is
 * frozen until every busy connection has a request waiting. No response may be pending then, since
 * sending it would leave its connection idle. Requests are therefore dropped briefly beforehand,
 * and TCP retransmits them during the freeze. A detached shell does this, so it completes even if
 * the daemon dies.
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
    // TCP retransmits after 0.2, 0.6 and 1.4 s.
    "sleep 0.8",
    `kill -TERM ${pid}`,
    `kill -CONT ${pid}`,
    'test -z "$failed"',
  ];
  const options = { detached: true, stdio: "ignore", env: toolEnvironment() } as const;
  const [status] = await once(spawn("/bin/sh", ["-c", steps.join("; ")], options), "exit");
  if (status !== 0)
    logger.warn(
      { status },
      "requests could not be held back while the proxy stopped; some may have failed, but no action is needed",
    );
}

/**
 * Drops the first packet of new connections. Clients retransmit it after a second, whereas a closed
 * port would fail them. The rule expires in the kernel, in case the daemon dies.
 */
export async function delayNewConnections(
  sockets: readonly ListenerDescriptor[],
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
          "new connections may fail while the proxy restarts; no action is needed",
        ),
    );
  await nft(remove + add);
  return { [Symbol.asyncDispose]: () => nft(remove) };
}
