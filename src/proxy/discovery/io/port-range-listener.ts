// Listens on a range of consecutive published ports at one address.

import { setImmediate as nextTurn } from "node:timers/promises";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { AllowList } from "../../../model/spec/network/allow-list.ts";
import { formatPortRange } from "../../../model/spec/network/port-address.ts";
import type { PortProblem } from "../../../model/state/index.ts";
import type { PublishedRange } from "../discovery-table.ts";
import type { ServiceAddressPort } from "../nat-plan.ts";
import { isAddressUnavailable } from "../published-ranges.ts";
import type { ConnectionDispatcher } from "./connection-dispatcher.ts";
import { type BindFailure, ServiceListeners } from "./service-listeners.ts";

/** A port that could not be bound, always with its reason. */
export type BindProblem = PortProblem & NodeWarning;

/** Ports bound per event loop turn, so that traffic continues in between. */
const batchSize = 256;

export type PublishedPortHandler = Pick<
  ConnectionDispatcher,
  "onPublishedDatagram" | "onPublishedConnection"
>;

/** A published range, its bind address, and the target service with its virtual IP. */
export type RangeBinding = PublishedRange & {
  readonly host: string;
  readonly service: string;
  readonly to: string;
};

export class PortRangeListener implements Disposable {
  readonly #binding: RangeBinding;
  readonly #listeners: ServiceListeners;
  #unbound: readonly ServiceAddressPort[];

  constructor(binding: RangeBinding, handler: PublishedPortHandler) {
    const { protocol, host, port, target, count, to } = binding;
    const toTarget = (at: number): ServiceAddressPort => ({
      protocol,
      address: to,
      port: target + at - port,
    });
    const allowList = binding.allow && new AllowList(binding.allow);
    this.#binding = binding;
    this.#unbound = Array.from({ length: count }, (_, i) => ({
      protocol,
      address: host,
      port: port + i,
    }));
    this.#listeners = new ServiceListeners(
      {
        onConnection: (socket, at) => {
          if (allowList?.has(socket.remoteAddress ?? "") === false) socket.destroy();
          else handler.onPublishedConnection(socket, toTarget(at));
        },
        onDatagram: (datagram, at) => {
          if (allowList?.has(datagram.from.address) === false) return;
          handler.onPublishedDatagram(datagram, at, toTarget(at.port));
        },
      },
      { isRedirected: false },
    );
  }

  /** Binds the ports that are still unbound. An address that the host lacks is not an error. */
  async open(): Promise<BindProblem | undefined> {
    const failures: BindFailure[] = [];
    for (let at = 0; at < this.#unbound.length; at += batchSize) {
      if (at > 0) await nextTurn();
      for (const servicePort of this.#unbound.slice(at, at + batchSize)) {
        const result = await this.#listeners.bind(servicePort);
        if (typeof result === "number") continue;
        if (isAddressUnavailable(result.error)) return undefined;
        failures.push(result);
      }
    }
    this.#unbound = failures.map(({ servicePort }) => servicePort);
    const [first, ...more] = failures;
    if (first === undefined) return undefined;
    const others =
      more.length === 0 ? "" : `. Binding also failed for ${more.length} more of its range`;
    const explanation = {
      cause: `${first.reason}${others}`,
      remedy: "Free the port, or publish a different one.",
    };
    return toBindProblem({ ...this.#binding, port: first.servicePort.port, count: 1 }, explanation);
  }

  [Symbol.dispose](): void {
    this.#listeners[Symbol.dispose]();
  }
}

export function toBindProblem(
  { protocol, address, host, port, count, service }: RangeBinding,
  { cause, remedy }: { readonly cause: string; readonly remedy: string },
): BindProblem {
  return {
    port,
    ...(protocol === "udp" && { protocol }),
    ...(address && { address }),
    ...nodeWarning(
      "port_closed",
      `Port ${formatPortRange(port, count)}/${protocol} on ${host}, wanted by service ${service}, cannot be bound: ${cause}`,
      { remedy, service },
    ),
  };
}
