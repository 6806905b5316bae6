// Opens the local listeners of `skein port-forward`.

import { once } from "node:events";
import { type AddressInfo, createServer, isIP, type Server, type Socket } from "node:net";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { CliError } from "../../session/cli-error.ts";
import type { PortPair } from "./port-pairs.ts";

/** A listen address. An optional one is skipped if the host lacks it. */
type Address = { readonly host: string; readonly isOptional?: true };

export type Forward = PortPair & { readonly address: string };

/** Parses `--address`, such as `localhost,10.0.0.5`. */
export function parseListenAddresses(text: string): readonly Address[] {
  return [...new Set(text.split(","))].flatMap((host): readonly Address[] => {
    if (host === "localhost") return [{ host: "127.0.0.1" }, { host: "::1", isOptional: true }];
    if (isIP(host) !== 0) return [{ host }];
    throw new CliError(
      "usage",
      `--address takes IP addresses and localhost, not "${host}". Write for example 127.0.0.1`,
    );
  });
}

/** Listens until disposed. Connections start paused and may be half-closed. */
export class LocalPorts implements Disposable {
  readonly forwards: Forward[] = [];
  readonly #servers: Server[] = [];
  readonly #onConnection: (socket: Socket, remote: number) => void;

  constructor(onConnection: (socket: Socket, remote: number) => void) {
    this.#onConnection = onConnection;
  }

  async listen({ local, remote }: PortPair, addresses: readonly Address[]): Promise<void> {
    let port = local;
    for (const { host, isOptional } of addresses) {
      const options = { allowHalfOpen: true, pauseOnConnect: true, noDelay: true };
      const server = createServer(options, (socket) => this.#onConnection(socket, remote));
      try {
        await once(server.listen({ host, port, ipv6Only: true }), "listening");
      } catch (error) {
        const isUnavailable = ["EADDRNOTAVAIL", "EAFNOSUPPORT"].includes(codeOf(error) ?? "");
        if (isOptional && isUnavailable) continue;
        throw listenError(error, { address: host, local: port, remote });
      }
      this.#servers.push(server);
      // Use the same port on all addresses, so that `localhost` is unambiguous.
      port = (server.address() as AddressInfo).port;
      this.forwards.push({ address: host, local: port, remote });
    }
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close();
  }
}

export function formatLocalAddress({ address, local }: Forward): string {
  return `${isIP(address) === 6 ? `[${address}]` : address}:${local}`;
}

function listenError(error: unknown, forward: Forward): CliError {
  const address = formatLocalAddress(forward);
  const remedy = `Name another port, or let one be chosen with :${forward.remote}`;
  switch (codeOf(error)) {
    case "EADDRINUSE":
      return new CliError("conflict", `${address} is already in use on this host. ${remedy}`);
    case "EACCES":
      return new CliError("usage", `Only root may listen on ${address}. ${remedy}`);
    case "EADDRNOTAVAIL":
      return new CliError(
        "usage",
        `--address: this host does not have ${forward.address}. Use one of its addresses, or localhost.`,
      );
    default:
      return new CliError("failed", `Cannot listen on ${address}: ${messageOf(error)}. ${remedy}`);
  }
}
