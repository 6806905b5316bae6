import { existsSync } from "node:fs";
import { type Logger, messageOf } from "../../../lib/index.ts";
import { writeFileInPlaceSync } from "../../../lib/io/atomic-file.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { ProxyConfiguration, ProxyPortProblem } from "../../control-protocol.ts";
import type { IndexedTable, TableHead } from "../../table/indexed-table.ts";
import { desiredHttpsPort } from "./bindings.ts";
import type { ListenerSet } from "./listener-set.ts";

/**
 * Decides whether this node serves HTTPS. Other ports are retried until they are free, but the
 * default HTTPS port is ceded permanently to a program that holds it. That is often a web server in
 * front of the HTTP port, which would otherwise lose the port on its next restart.
 */
export class HttpsPort {
  readonly #logger: Logger;
  #port: number | undefined;
  #problem: ProxyPortProblem | undefined;
  /** If a service held the port, its current holder may be a container that is stopping. */
  #wasHeldByService = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Undefined while the port should not be bound. */
  get port(): number | undefined {
    return this.#port;
  }

  get problems(): readonly ProxyPortProblem[] {
    return this.#problem === undefined ? [] : [this.#problem];
  }

  applyTable(configuration: ProxyConfiguration, table: IndexedTable): void {
    const port = desiredHttpsPort(configuration, table);
    this.#wasHeldByService ||= table.head.httpsPortHolder !== undefined;
    const conflict = port === undefined ? undefined : findConflict(port, configuration, table.head);
    this.#port = conflict === undefined ? port : undefined;
    this.#problem =
      port === undefined || conflict === undefined ? undefined : { port, ...conflict };
  }

  /** Call after a bind attempt. Returns whether the port was just ceded. */
  async cedeIfTaken(
    { httpPort, httpsLeftPath }: ProxyConfiguration,
    listeners: ListenerSet,
  ): Promise<boolean> {
    if (this.#port === undefined || httpsLeftPath === undefined || this.#wasHeldByService)
      return false;
    // The holder may have been a service listener that has since closed.
    if (listeners.isTaken(this.#port)) await listeners.retry();
    // A program that holds both ports conflicts with the proxy and is expected to be stopped.
    if (!listeners.isTaken(this.#port) || !listeners.isOpen(httpPort)) return false;
    try {
      writeFileInPlaceSync(httpsLeftPath, `Port ${this.#port} is left to another program.\n`, {
        mode: 0o666,
      });
      return true;
    } catch (error) {
      this.#logger.warn(
        { error: messageOf(error) },
        "failed to record that the HTTPS port is taken; check the data directory's disk space and permissions",
      );
      return false;
    }
  }
}

function findConflict(
  port: number,
  { httpsPort, httpsLeftPath }: ProxyConfiguration,
  { httpsPortHolder }: TableHead,
): NodeWarning | undefined {
  const warning = (reason: NodeWarning["reason"], state: string, remedy: string) => ({
    reason,
    message: `Host names get no HTTPS here: port ${port} ${state}. ${remedy}.`,
    details: {
      summary: `HTTPS is unavailable: port ${port} ${state}`,
      remedy,
      service: httpsPortHolder,
    },
  });
  if (httpsPortHolder !== undefined) {
    const remedy = "To share it, publish it in mode ingress and not as part of a range";
    return warning("port_closed", `belongs to service ${httpsPortHolder}`, remedy);
  }
  if (httpsLeftPath === undefined || !existsSync(httpsLeftPath)) return undefined;
  const remedy = `Start the daemon with --https-port off, or free the port and start it with --https-port ${httpsPort}`;
  return warning(
    "port_taken",
    "was taken by another process, so the proxy no longer tries to bind it",
    remedy,
  );
}
