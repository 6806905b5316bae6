// Deploys a project through the takeover planner, file sync's planner and the review, to a
// simulated node. The node's volumes and host paths hold one row each.

import { join } from "node:path";
import { planSyncMounts, withSyncMounts } from "../../../src/client/deploy/file-sync/sync-plan.ts";
import { syncedVolumeName } from "../../../src/features/file-sync/io/digest.ts";
import { adoptionCommand } from "../../../src/features/takeover/adoption-command.ts";
import { planTakeover } from "../../../src/features/takeover/plan.ts";
import { withDirectories } from "../../../src/features/takeover/with-directories.ts";
import { assert, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { isLocalMount, type ServiceSpec } from "../../../src/model/spec/index.ts";
import { type Command, serviceKeyOf, templateOf } from "../../../src/model/state/index.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { createDeployGate } from "./deploy-gate.ts";

const node = nodeId("n1");
const volumes = { one: {}, two: {}, nfs: { driver_opts: { type: "nfs", device: ":/data" } } };

type Options = { readonly isOnNode?: boolean; readonly keepsOrphans?: boolean };

export class DeployedProject {
  readonly cluster = new FakeCluster([node]);
  /** The row in each volume or host path that has files. */
  readonly disk = new Map<string, string>();
  isNodeSilent = false;
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
    this.cluster.state = { ...this.cluster.state, storage: new Map() };
  }

  /** As `up --remove-orphans`. On the node, local folders that are new are used in place. */
  async up(services: object, { isOnNode = false, keepsOrphans = false }: Options = {}) {
    const { cluster } = this;
    const { specs, steps } = this.#prepare(services, isOnNode);
    const keys = specs.map(serviceKeyOf);
    const remove = [...cluster.state.services.keys()].filter((key) => !keys.includes(key));
    const removal = keepsOrphans || remove.length === 0 ? {} : { remove };
    const command = { kind: "put_services", specs, ...removal, nowMs: cluster.now } as const;
    const { refusal, warnings } = await this.review(command);
    if (refusal === undefined) {
      for (const step of [...steps, command]) cluster.submit(step);
      cluster.run(30_000, undefined, 2_000);
    }
    return { refusal: refusal?.message, warnings };
  }

  async review(command: Command) {
    const findFiles = async (sources: readonly string[]) =>
      new Map(this.isNodeSilent ? [] : [[node, sources.filter((each) => this.disk.has(each))]]);
    const { state, observations } = this.cluster;
    const facts = { state, observations, log: { voters: [node] } };
    const gate = createDeployGate(() => facts as never, undefined, { findFiles });
    return await gate.preview([command], { author: "local", signal: new AbortController().signal });
  }

  down(): void {
    const services = [...this.cluster.state.services.keys()];
    if (services.length > 0) this.cluster.submit({ kind: "remove_services", services });
    this.cluster.run(30_000, undefined, 2_000);
  }

  /** Writes a row at a path of a running service. Without a mount, its image declares a volume. */
  write(name: string, target: string, row: string): void {
    const { task, source, isAnonymous } = this.#locate(name, target);
    this.disk.set(source, row);
    const imageVolumes = [{ name: source, container: "", target }];
    const claims = [{ name: task.service, hasData: true, imageVolumes }];
    this.cluster.submit(
      isAnonymous
        ? { kind: "claim_storage", taskId: task.id, claims }
        : { kind: "bind_volume", taskId: task.id, volume: source },
    );
  }

  read(name: string, target: string): string | undefined {
    return this.disk.get(this.#locate(name, target).source);
  }

  /** Runs the command that a refusal names. Returns false if it names none. */
  copyAsAdvised(refusal: string): boolean {
    const [, from = "", to] =
      /: (?:tar -C|skein volume export) (\S+) .*\| .*(?:tar -C|volume import) (\S+)/.exec(
        refusal,
      ) ?? [];
    const row = this.disk.get(from);
    if (to === undefined || row === undefined) return false;
    this.disk.set(to, row);
    return true;
  }

  #locate(name: string, target: string) {
    const [task] = this.cluster.running(serviceKey("shop", name));
    assert(task, `${name} runs`);
    const mounts = templateOf(this.cluster.state, task)?.mounts ?? [];
    const source = mounts.find((mount) => mount.target === target)?.source;
    return { task, source: source ?? `of-${name}`, isAnonymous: source === undefined };
  }

  #prepare(services: object, isOnNode: boolean) {
    const manifest = parseValid(JSON.stringify({ name: "shop", services, volumes }));
    const { directories, steps } = this.#planTakeover(manifest.services, isOnNode);
    const placed = manifest.services.map((spec) => withDirectories(spec, directories));
    const origin = { project: this.folder, home: this.folder };
    const known = { mounts: [], volumes: [] };
    const mounts = planSyncMounts({ ...manifest, services: placed }, origin, known);
    const project = { namespace: "shop" };
    return {
      specs: placed.map((spec) => withSyncMounts(spec, mounts)),
      steps: [
        ...steps.adoptions.map((each) => adoptionCommand(this.cluster.state, each, project)),
        ...steps.aliases.map((each) => ({ kind: "alias_storage", ...project, ...each }) as Command),
      ],
    };
  }

  #planTakeover(services: readonly ServiceSpec[], isOnNode: boolean) {
    const { state } = this.cluster;
    const member = state.nodes.get(node);
    assert(member, "the node is a member");
    const storage = [...this.disk.keys()].map((name) => ({ name, isEmpty: false }));
    const engine = { containers: [], composeVolumes: [], unattached: [], storage };
    const host = { ...engine, node: member, report: undefined };
    const paths = services
      .flatMap(({ template }) => template.mounts.filter(isLocalMount))
      .map(({ source: path = "" }) => ({ path, source: join(this.folder, path) }));
    return planTakeover({
      ...{ state, namespace: "shop", services: [...services], isFromCompose: false },
      paths: paths.map((each) => ({ ...each, content: "untracked", canSync: true })),
      hosts: [host],
      clientHost: isOnNode ? host : undefined,
      syncedVolumeOf: (path) => syncedVolumeName("shop", path),
    });
  }
}
