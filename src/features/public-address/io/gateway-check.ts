// Tells whether packets still travel to this host's gateway and back.

import { once } from "node:events";
import { connect, isIPv6 } from "node:net";
import { type Abortable, type Clock, codeOf, deadline } from "../../../lib/index.ts";
import { runCommand } from "../../../lib/io/run-command.ts";

const discardPort = 9;
const probeTimeoutMs = 500;
/** A response counts for this long, so that one lost packet does not move the address. */
const responseLifetimeMs = 3_500;

type Route = { readonly address: string; readonly device: string };

/** Covers one period of isolation, during which it keeps the gateway that it has found. */
export class GatewayCheck {
  readonly #clock: Clock;
  #gateway: string | undefined;
  #respondedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** False if the floating address's interface has no default route. */
  async isReachable(route: Route, options: Abortable): Promise<boolean> {
    this.#gateway ??= await findGateway(route, options);
    if (this.#gateway === undefined) return false;
    if (await this.#probe(this.#gateway, options)) this.#respondedAtMs = this.#clock.monotonic();
    return this.#clock.monotonic() - this.#respondedAtMs < responseLifetimeMs;
  }

  /** A refused connection is a response too. Unlike ping, this needs no program. */
  async #probe(host: string, { signal }: Abortable): Promise<boolean> {
    using limit = deadline(this.#clock, { timeoutMs: probeTimeoutMs, signal });
    const socket = connect({ host, port: discardPort });
    try {
      await once(socket, "connect", { signal: limit.signal });
      return true;
    } catch (error) {
      signal.throwIfAborted();
      return codeOf(error) === "ECONNREFUSED";
    } finally {
      socket.destroy();
    }
  }
}

async function findGateway({ address, device }: Route, options: Abortable) {
  const family = isIPv6(address) ? "-6" : "-4";
  const routes = await runCommand(
    ["ip", family, "route", "show", "default", "dev", device],
    options,
  );
  const gateway = /\bvia ([\da-f.:]+)\s/.exec(routes)?.[1];
  // An IPv6 router usually has a link-local address, which needs its interface.
  return gateway?.startsWith("fe80:") ? `${gateway}%${device}` : gateway;
}
