// Operates a Kubernetes workload whose claims get their protection from a class that retains data.

import { volumesWithSource } from "../../../src/model/state/claims/claims.ts";
import { objectsInNamespace } from "../../../src/model/state/objects/stored-object.ts";
import { applyManifests, deleteObject, putObject } from "../claims.ts";
import { Project } from "../project.ts";
import type { ProtectionCluster } from "./cluster.ts";
import type { Operator } from "./operator.ts";
import type { Settings } from "./oracle.ts";

export class ClaimOperator implements Operator {
  readonly #cluster: ProtectionCluster;
  readonly #project: Project;
  readonly #class: Settings;

  readonly actions = {
    up: () => this.deploy(),
    scale: () => this.#scale(),
    uninstall: () => this.#uninstall(),
    "new annotations": () => this.#annotate(),
    "deletion of a released volume": () => this.#deleteReleasedVolume(),
  };

  constructor(cluster: ProtectionCluster) {
    this.#cluster = cluster;
    this.#project = new Project(cluster.context, "shop", "claims");
    this.#class = cluster.pickSettings();
  }

  settingsOf(): Settings {
    return this.#class;
  }

  deploy(): boolean {
    const { namespace, specs, mounts, shape } = this.#project;
    const manifests = { namespace, specs, mounts, shape, deletesData: false };
    return applyManifests(this.#scenario, manifests, this.#cluster.prepare(this.#class));
  }

  get #scenario() {
    return { cluster: this.#cluster, context: this.#cluster.context };
  }

  #scale(): boolean {
    const counts = this.#project.shape === "scaled" ? [0, 1, 2] : [0, 1];
    this.#project.replicas = this.#cluster.context.pickOne(counts);
    return this.deploy();
  }

  #uninstall(): boolean {
    const objects = [...objectsInNamespace(this.#cluster.state, this.#project.namespace).values()];
    const { workloads = [], claims = [] } = Object.groupBy(objects, ({ service }) =>
      service ? "workloads" : "claims",
    );
    for (const object of [...workloads, ...claims]) deleteObject(this.#scenario, object);
    return objects.length > 0;
  }

  #pickVolume() {
    const { context, oracle, state } = this.#cluster;
    return context.pick(
      [...oracle.declared.keys()].flatMap((name) => volumesWithSource(state, name)),
    );
  }

  #annotate(): boolean {
    const cluster = this.#cluster;
    const volume = this.#pickVolume();
    if (volume === undefined) return false;
    const { replication: _replication, backup: _backup, ...record } = volume.record;
    const settings = cluster.pickSettings();
    const protection = cluster.prepare(settings);
    cluster.oracle.declared.set(record.mount.source, settings);
    const { kind, namespace, name } = volume;
    return putObject(this.#scenario, { kind, namespace, name }, { ...record, ...protection });
  }

  #deleteReleasedVolume(): boolean {
    const volume = this.#pickVolume();
    return volume?.record.isReleased === true && deleteObject(this.#scenario, volume);
  }
}
