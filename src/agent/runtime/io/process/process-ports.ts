// Allocates host ports to the programs of the process runtime.

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { createServer } from "node:net";
import { withRemedy } from "../../../../model/reasons/failure.ts";
import {
  formatPortSpec,
  formatRequestedPorts,
  type PortSpec,
  type TaskTemplate,
} from "../../../../model/spec/index.ts";
import type { Container } from "../../container-runtime.ts";
import { RuntimeError } from "../../errors.ts";

/** Below the ephemeral port range. */
const firstPort = 20_000;
const portCount = 10_000;
const maxAttempts = 200;

export type AssignedPorts = {
  readonly endpoints: Container["endpoints"];
  readonly hostPorts: Container["hostPorts"];
};

/**
 * Reserves ports without holding them open. If another process binds one first, the program fails
 * and is restarted with a new port.
 */
export class ProcessPortAllocator {
  /** The address of endpoints. */
  readonly #address: string;
  readonly #hostAddress: string;
  readonly #taken = new Map<number, string>();

  constructor(options: { readonly address: string; readonly hostAddress: string }) {
    this.#address = options.address;
    this.#hostAddress = options.hostAddress;
  }

  /** Returns the address on which a program must listen for all its ports to be reachable. */
  listenAddressOf({ hostPorts }: AssignedPorts): string {
    return hostPorts.length > 0 ? this.#hostAddress : this.#address;
  }

  async assign(containerId: string, template: TaskTemplate): Promise<AssignedPorts> {
    try {
      const hostPorts: { target: number; hostPort: number; protocol: "tcp" | "udp" }[] = [];
      for (const port of template.hostPorts) {
        const { target, protocol } = port;
        hostPorts.push({
          target,
          hostPort: await this.#claimHostPort(containerId, port),
          protocol,
        });
      }
      const endpoints: { target: number; address: string; port: number }[] = [];
      for (const target of template.exposedPorts) {
        // A program has one listener per port, so a host port is also its endpoint.
        const bound = hostPorts.find((each) => each.target === target && each.protocol === "tcp");
        const port = bound?.hostPort ?? (await this.#claimAny(containerId, this.#address, "tcp"));
        const usesHostAddress = bound !== undefined && this.#hostAddress !== "0.0.0.0";
        endpoints.push({
          target,
          address: usesHostAddress ? this.#hostAddress : this.#address,
          port,
        });
      }
      return { endpoints, hostPorts };
    } catch (error) {
      this.release(containerId);
      throw error;
    }
  }

  /** Reserves the ports of an adopted container. */
  adopt(containerId: string, { endpoints, hostPorts }: AssignedPorts): void {
    for (const { port } of endpoints) this.#taken.set(port, containerId);
    for (const { hostPort } of hostPorts) this.#taken.set(hostPort, containerId);
  }

  release(containerId: string): void {
    for (const [port, owner] of this.#taken) if (owner === containerId) this.#taken.delete(port);
  }

  async #claimHostPort(containerId: string, port: PortSpec): Promise<number> {
    const { published, among, address, protocol } = port;
    if (address !== undefined) {
      const message = `The process runtime cannot bind ${formatPortSpec(port)} to a specific address: publish it in mode \`ingress\`.`;
      throw new RuntimeError("invalid_request", message);
    }
    const first = among?.first ?? published;
    if (first === undefined) return await this.#claimAny(containerId, this.#hostAddress, protocol);
    for (let number = first; number <= (among?.last ?? first); number += 1) {
      if (among !== undefined && this.#taken.has(number)) continue;
      if (await this.#claim(containerId, number, this.#hostAddress, protocol)) return number;
    }
    throw new RuntimeError(
      "port_in_use",
      ...withRemedy(
        `The port ${formatRequestedPorts(port)} of this machine is taken`,
        "free it, or publish another port",
        "port_in_use",
        { ports: port.published === undefined ? [] : [port.published] },
      ),
    );
  }

  async #claimAny(containerId: string, address: string, protocol: "tcp" | "udp"): Promise<number> {
    for (let attempt = 0; attempt < maxAttempts; attempt += 1) {
      const port = firstPort + randomInt(portCount);
      if (await this.#claim(containerId, port, address, protocol)) return port;
    }
    throw new RuntimeError(
      "port_in_use",
      `No free port was found between ${firstPort} and ${firstPort + portCount - 1} on this node. Free some ports in that range.`,
      { details: { isNodeSpecific: true } },
    );
  }

  async #claim(
    containerId: string,
    port: number,
    address: string,
    protocol: "tcp" | "udp",
  ): Promise<boolean> {
    const owner = this.#taken.get(port);
    if (owner !== undefined) return owner === containerId;
    this.#taken.set(port, containerId); // Reserve before awaiting, so that concurrent claims skip it.
    const isFree =
      protocol === "tcp" ? await canListen(port, address) : await canBind(port, address);
    if (!isFree) this.#taken.delete(port);
    return isFree;
  }
}

async function canListen(port: number, address: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const server = createServer();
  server.once("error", () => resolve(false));
  server.listen({ port, host: address, exclusive: true }, () => server.close(() => resolve(true)));
  return await promise;
}

async function canBind(port: number, address: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = createSocket(address.includes(":") ? "udp6" : "udp4");
  socket.once("error", () => resolve(false));
  socket.bind({ port, address, exclusive: true }, () => socket.close(() => resolve(true)));
  return await promise;
}
