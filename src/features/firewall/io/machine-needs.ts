import type { OpenPort } from "../../../api/contract/index.ts";
import type { ReadableCell } from "../../../lib/index.ts";
import type { Observations } from "../../../model/state/index.ts";
import type { Base } from "../../../node/base.ts";
import { bridgesOf } from "../../../proxy/discovery/index.ts";
import { machineRoutes } from "../../../proxy/discovery/io/local-range.ts";
import { planOpenPorts, tcpPort } from "../open-ports.ts";
import { findSshPorts } from "./ssh-ports.ts";

/** What has to get into this machine. */
export class MachineNeeds {
  readonly #base: Base;
  readonly #observations: ReadableCell<Observations>;
  #sshPorts: Promise<readonly number[]> | undefined;

  constructor(base: Base, observations: ReadableCell<Observations>) {
    this.#base = base;
    this.#observations = observations;
  }

  /** To find SSH takes three processes, so it is not done for each change of the cluster. */
  forgetSsh(): void {
    this.#sshPorts = undefined;
  }

  async ports(): Promise<readonly OpenPort[]> {
    const { self, store, settings } = this.#base;
    this.#sshPorts ??= findSshPorts();
    const ssh = (await this.#sshPorts).map((port) => tcpPort(port, "ssh"));
    const facts = { self, state: store.state.get(), observations: this.#observations.get() };
    return [...ssh, ...planOpenPorts({ ...settings, ...facts, clusterPort: settings.listen.port })];
  }

  bridges(): readonly string[] {
    const tasks = this.#observations.get().reports.get(this.#base.self)?.tasks ?? [];
    const addresses = tasks.flatMap(({ network }) => network?.address ?? []);
    return bridgesOf(machineRoutes(), addresses).map(({ device }) => device);
  }
}
