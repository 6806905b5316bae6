import type { FirewallPort } from "../../../api/contract/index.ts";
import { ipAddressSchema } from "../../../model/state/automation/public-address.ts";
import {
  findFloatingAddress,
  hostOf,
  listAddressCandidates,
} from "../../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../../node/context.ts";
import { findSshListeners, toSshPorts } from "../../../node/ports/ssh-ports.ts";
import { findBridges } from "../../../proxy/discovery/index.ts";
import { readKernelRoutes } from "../../../proxy/discovery/io/local-range.ts";
import { planOpenPorts, tcpPort } from "../open-ports.ts";

type Context = Pick<NodeContext, "self" | "state" | "observations" | "settings">;

/** Determines the ports and container bridges that the host firewall must allow. */
export class InboundRequirements {
  readonly #context: Context;
  #sshPorts: Promise<readonly number[]> | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Clears the cached SSH ports. Finding them takes three processes, too much for every state
   * change.
   */
  invalidateSshPorts(): void {
    this.#sshPorts = undefined;
  }

  async ports(): Promise<readonly FirewallPort[]> {
    const { self, state, observations, settings } = this.#context;
    this.#sshPorts ??= findSshListeners().then(toSshPorts);
    const ssh = (await this.#sshPorts).map((port) => tcpPort(port, "ssh"));
    const inputs = { self, state: state.get(), observations: observations.get() };
    return [
      ...ssh,
      ...planOpenPorts({ ...settings, ...inputs, clusterPort: settings.listen.port }),
    ];
  }

  vrrpPeers(): readonly string[] {
    const state = this.#context.state.get();
    if (findFloatingAddress(state) === undefined) return [];
    return listAddressCandidates(state)
      .map(hostOf)
      .filter((host) => ipAddressSchema.safeParse(host).success);
  }

  bridges(): readonly string[] {
    const { self, observations } = this.#context;
    const tasks = observations.get().reports.get(self)?.tasks ?? [];
    const addresses = tasks.flatMap(({ network }) => network?.address ?? []);
    return findBridges(readKernelRoutes(), addresses).map(({ device }) => device);
  }
}
