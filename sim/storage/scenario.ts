import { Cluster, type Host } from "./cluster.ts";
import type { Context } from "./context.ts";
import { Exports } from "./exports.ts";
import { Oracle } from "./oracle.ts";
import { Project } from "./project.ts";
import { VolumeCommands } from "./volume-commands.ts";

/** The cluster, oracle and projects of one storage simulation run. */
export class Scenario {
  readonly context: Context;
  readonly cluster: Cluster;
  readonly oracle: Oracle;
  readonly volumes: VolumeCommands;
  readonly exports = new Exports();
  readonly projects: readonly Project[];
  /** Projects whose data was lost or tampered with. All others have to recover without help. */
  readonly damaged = new Set<Project>();
  /** Restores the last backup. */
  restore: (() => void) | undefined;

  constructor(context: Context, directory: string) {
    this.context = context;
    this.oracle = new Oracle(context, () => this.cluster);
    this.cluster = new Cluster(context, this.oracle, directory);
    this.volumes = new VolumeCommands(context, this.cluster, this.oracle);
    this.projects = context
      .one([["a"], ["a"], ["a", "b"]])
      .map((name) => new Project(context, name));
  }

  /** `skein up --remove-orphans` */
  up({ namespace, specs }: Project): boolean {
    const { cluster } = this;
    const remove = [...cluster.state.services]
      .filter(
        ([, { spec }]) =>
          spec.namespace === namespace && !specs.some(({ name }) => name === spec.name),
      )
      .map(([key]) => key);
    this.oracle.deploying(specs);
    return cluster.commit({
      kind: "put_services",
      specs,
      ...(remove.length > 0 && { remove }),
      nowMs: cluster.wallMs,
    });
  }

  damage(name: string): void {
    for (const project of this.projects) if (project.owns(name)) this.damaged.add(project);
  }

  /** Data from before the cluster cannot be found on an unreachable node. */
  hideUnusedData({ name }: Host, { isForGood }: { readonly isForGood: boolean }): void {
    this.oracle.datasets.forget(({ role, form, directory }) => {
      const isHidden =
        role === undefined && directory.host === name && (isForGood || form === "volume");
      if (isHidden) this.damage(directory.name);
      return isHidden;
    });
  }
}
