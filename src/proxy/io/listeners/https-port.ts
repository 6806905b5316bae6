import { existsSync } from "node:fs";
import { type Logger, messageOf } from "../../../lib/index.ts";
import { writeFileInPlaceSync } from "../../../lib/io/atomic-file.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { PortProblem, ProxyConfiguration } from "../../control-protocol.ts";
import type { RoutePlan } from "../../route-table.ts";
import { wantedHttpsPort } from "./bindings.ts";
import type { ListenerSet } from "./listener-set.ts";

/**
 * Whether this machine serves HTTPS. Other ports are tried until they are free. This one, unless it
 * was asked for, is left for good to a program that has it: that is often the web server in front of
 * the HTTP port, which would lose it with its next restart, or the machine's.
 */
export class HttpsPort {
  readonly #logger: Logger;
  #port: number | undefined;
  #problem: PortProblem | undefined;
  /** Then who has it now may be a container that is being stopped. */
  #wasOfService = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Undefined while it is not to be listened on. */
  get port(): number | undefined {
    return this.#port;
  }

  get problems(): readonly PortProblem[] {
    return this.#problem === undefined ? [] : [this.#problem];
  }

  goBy(configuration: ProxyConfiguration, plan: RoutePlan): void {
    const port = wantedHttpsPort(configuration, plan);
    this.#wasOfService ||= plan.httpsPortHolder !== undefined;
    const obstacle = port === undefined ? undefined : obstacleOf(port, configuration, plan);
    this.#port = obstacle === undefined ? port : undefined;
    this.#problem =
      port === undefined || obstacle === undefined ? undefined : { port, ...obstacle };
  }

  /** After a try to bind it: whether it was given up just now. */
  async leaveIfTaken(
    { httpPort, httpsLeftPath }: ProxyConfiguration,
    listeners: ListenerSet,
  ): Promise<boolean> {
    if (this.#port === undefined || httpsLeftPath === undefined || this.#wasOfService) return false;
    // It may have been a door for calls between services, which has made way by now.
    if (listeners.isTaken(this.#port)) await listeners.retry();
    // A program that has both is in the way, and will be stopped.
    if (!listeners.isTaken(this.#port) || !listeners.isOpen(httpPort)) return false;
    try {
      writeFileInPlaceSync(httpsLeftPath, `Port ${this.#port} is left to another program.\n`, {
        mode: 0o666,
      });
      return true;
    } catch (error) {
      this.#logger.warn({ error: messageOf(error) }, "cannot note that the HTTPS port is taken");
      return false;
    }
  }
}

function obstacleOf(
  port: number,
  { httpsPort, httpsLeftPath }: ProxyConfiguration,
  { httpsPortHolder }: RoutePlan,
): NodeWarning | undefined {
  const warning = (reason: NodeWarning["reason"], state: string, remedy: string) => ({
    reason,
    message: `Host names get no HTTPS here: port ${port} ${state}. ${remedy}.`,
    details: {
      summary: `Host names get no HTTPS: port ${port} ${state}`,
      remedy,
      service: httpsPortHolder,
    },
  });
  if (httpsPortHolder !== undefined) {
    const remedy = "To share it, publish it in mode ingress and apart from a range";
    return warning("port_closed", `belongs to service ${httpsPortHolder}`, remedy);
  }
  if (httpsLeftPath === undefined || !existsSync(httpsLeftPath)) return undefined;
  const remedy = `Start the daemon with --https-port off, or once it is free with --https-port ${httpsPort}`;
  return warning("port_taken", "was found taken by another process, and is left to it", remedy);
}
