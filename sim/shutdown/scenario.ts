// The database of the replication simulation, under the stricter promises of a planned stop.

import type { ReplicationPeers } from "../../src/features/replication/replicator/deps.ts";
import { assert, messageOf, randomBelow } from "../../src/lib/index.ts";
import type { VolumeGroup } from "../../src/model/state/replication/volume-group.ts";
import type { SimProcess } from "../gossip/process.ts";
import { ReplicationScenario } from "../replication/scenario.ts";
import type { StorageHost } from "../storage/cluster.ts";

const { signal } = new AbortController();

export class ShutdownScenario extends ReplicationScenario {
  /** The hosts that have failed without notice in this round. Only their writes may be lost. */
  readonly failed = new Set<StorageHost>();
  /** Every standby has had its first copy. */
  isSeeded = false;
  /** No snapshot reaches a standby, although the nodes reach the quorum. */
  areTransfersFailing = false;

  get primary(): StorageHost {
    assert(this.group !== undefined, "the volume is in a pool");
    return this.hostOf(this.group.primary);
  }

  randomMs(maxMs: number): number {
    return randomBelow(this.context.random, maxMs);
  }

  /** Runs the shutdown sequence, powers the host off, and boots it again. */
  reboot(host: StorageHost, offMs: number): void {
    const { daemon } = host;
    if (daemon === undefined || daemon.shutdown.isActive.get()) return;
    this.context.trace.line(() => `${host.name} SHUTS DOWN for ${offMs} ms`);
    this.#whenDone(host, daemon.prepareShutdown({ signal }), () => {
      this.cluster.terminate(host);
      this.powerCycle(host, offMs);
    });
  }

  /** Stops only the daemon, as `systemctl stop` does, and starts it again. */
  stopDaemon(host: StorageHost, offMs: number): void {
    assert(host.daemon !== undefined, "the daemon runs");
    this.#whenDone(host, host.daemon.prepareStop({ signal }), () => {
      this.cluster.terminate(host);
      this.later(offMs, () => this.cluster.start(host));
    });
  }

  /** Restarts the daemon as an upgrade does. */
  upgrade(host: StorageHost, restartMs: number): void {
    const fence = host.daemon?.fence;
    assert(fence !== undefined, "the daemon has started");
    this.#whenDone(host, fence.extendLeases({ signal }), () => {
      this.cluster.terminate(host);
      this.later(restartMs, () => this.cluster.start(host));
    });
  }

  /** Stops the daemon as SIGTERM does, and starts it again. */
  restart(host: StorageHost, restartMs: number): void {
    const fence = host.daemon?.fence;
    assert(fence !== undefined, "the daemon has started");
    // The daemon also exits if the extension fails or takes too long.
    const extended = fence.extendGroupLeases({ signal }).catch(() => undefined);
    const timedOut = new Promise<void>((resolve) => this.later(5_000, resolve));
    this.#whenDone(host, Promise.race([extended, timedOut]), () => {
      this.cluster.terminate(host);
      this.later(restartMs, () => this.cluster.start(host));
    });
  }

  powerCycle(host: StorageHost, offMs: number): void {
    this.powerOff(host);
    this.later(offMs, () => this.cluster.start(host));
  }

  /** The round lasts at least until then. */
  later(ms: number, run: () => void): void {
    this.faultsEndAtMs = Math.max(this.faultsEndAtMs, this.context.now + ms);
    this.context.after(ms, run);
  }

  protected override allowedLossMs(group: VolumeGroup): number {
    if (!this.failed.has(this.hostOf(group.primary))) return 0;
    return super.allowedLossMs(group);
  }

  override replicationFor(host: StorageHost, daemon: SimProcess) {
    const parts = super.replicationFor(host, daemon);
    const transfer: ReplicationPeers["transfer"] = (to, request, ...rest) => {
      if (this.areTransfersFailing) return Promise.reject(new Error("the connection was reset"));
      if (this.isSeeded && request.base === undefined)
        this.context.time.reportViolation(`no full copy: ${host.name} sends all data to ${to}`);
      return parts.peers.transfer(to, request, ...rest);
    };
    return { ...parts, peers: { ...parts.peers, transfer } };
  }

  /** Continues unless the daemon has died meanwhile. */
  #whenDone(host: StorageHost, work: Promise<void>, next: () => void): void {
    const { daemon } = host;
    work.then(
      () => this.later(1, () => host.daemon === daemon && next()),
      (error: unknown) => this.context.time.reportViolation(messageOf(error)),
    );
  }
}
