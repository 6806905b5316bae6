// Gives the containers of this node's pods their variables and files, and keeps the files current.

import { hash } from "node:crypto";
import { chmodSync, existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  type ContainerRequest,
  type ContainerRuntime,
  containerLabels,
  type RuntimeInfo,
} from "../../../agent/runtime/index.ts";
import { buildLauncher } from "../../../agent/runtime/io/docker/programs/executables.ts";
import { launcherPath, mountLauncher } from "../../../agent/runtime/launcher.ts";
import { toHostOwner } from "../../../agent/runtime/user-remap.ts";
import { type Abortable, assert, CodedError, messageOf, type TaskId } from "../../../lib/index.ts";
import { allowExecution } from "../../../lib/io/exec-directory.ts";
import { lazy } from "../../../lib/lazy.ts";
import { containersOf, type MountSpec, type TaskTemplate } from "../../../model/spec/index.ts";
import type { ProjectionSpec, SetReference } from "../../../model/spec/pods/input-spec.ts";
import { apiAuthoritySet } from "../../../model/state/accounts/accounts.ts";
import { findValueSet, setsOfEntries } from "../../../model/state/secrets/value-sets.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { signPodToken } from "../../../node/pki/pod-tokens.ts";
import type { NodeSigner } from "../../../transport/node-signer.ts";
import { mayStartContainers } from "../../secrets/index.ts";
import type { MemoryFiles } from "../../secrets/io/memory-files.ts";
import { type MemoryLocations, TaskMemory } from "../../secrets/io/task-memory.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { Environment } from "../environment.ts";
import { expandCommand, planLauncher } from "../plan-launch.ts";
import { findPodFacts, listImplicitVariables } from "../pod-facts.ts";
import {
  checkPodBytes,
  findTerminationLogTarget,
  listNested,
  listPossibleProjections,
  listProjections,
  resolveFiles,
  sizeInMemory,
  toRelativePath,
} from "../projections.ts";
import type { InputContext } from "../resolve-inputs.ts";
import { addMountPoint, findCurrentFiles, hasFiles, swapFiles } from "./projected-directory.ts";
import { TerminationLogs } from "./termination-logs.ts";

export type PodInputsDeps = Pick<NodeContext, "state" | "logger"> & {
  readonly runtime: Pick<ContainerRuntime, "info" | "list">;
  readonly valueSets: Pick<ValueSets, "open">;
  readonly signer: NodeSigner;
  readonly readApiAuthority: () => Promise<string>;
  readonly locations: MemoryLocations;
  /** On disk, for the termination messages of exited containers. */
  readonly messageDirectory: string;
};

type Pod = InputContext & {
  readonly task: TaskId;
  readonly engine: RuntimeInfo;
  readonly memory: MemoryFiles;
};
type Container = Pod & { readonly name: string; readonly template: TaskTemplate };
/** What a directory last got: the versions of its sources, its size, and its files. */
type Written = {
  readonly version: string;
  readonly bytes: number;
  readonly paths: readonly string[];
};

export class PodInputs {
  readonly terminationLogs: TerminationLogs;
  readonly #deps: PodInputsDeps;
  readonly #memory: TaskMemory;
  readonly #digestKey: Uint8Array;
  /** By task and directory. */
  readonly #written = new Map<TaskId, Map<string, Written>>();
  #engine: RuntimeInfo | undefined;
  readonly #allowExecution = lazy(() =>
    allowExecution(this.#memory.shared.root).catch((error: unknown) =>
      this.#deps.logger.warn(
        { error: messageOf(error) },
        "pods may be unable to execute their projected files; mount /dev/shm without noexec",
      ),
    ),
  );

  constructor(deps: PodInputsDeps) {
    this.#deps = deps;
    this.#memory = new TaskMemory(deps.locations);
    this.terminationLogs = new TerminationLogs(this.#memory, deps.messageDirectory, deps.logger);
    // Private to this node, and the same after a restart.
    this.#digestKey = deps.signer.sign(Buffer.from("skein-projected-files/1"));
  }

  /** `bindVolumes` needs the environment for its subpaths, and its mounts may lie inside ours. */
  async prepare(
    planned: ContainerRequest,
    bindVolumes: PrestartHook,
    options: Abortable,
  ): Promise<ContainerRequest> {
    const pod = await this.#findPod(planned.taskId, planned.pod?.address, options);
    if (pod === undefined)
      throw new Error("The task was stopped while it was starting. No action is needed.");
    const state = this.#deps.state.get();
    const projections = listProjections(state, pod.pod, planned.template);
    const environment = new Environment([
      ...listImplicitVariables(state, pod.pod),
      ...Object.entries(planned.template.environment),
    ]);
    await environment.add(pod, planned.template.variables ?? []);
    const resolved = { ...planned.template, environment: Object.fromEntries(environment.values) };
    const request = await bindVolumes({ ...planned, template: resolved }, options);
    const container = {
      ...pod,
      name: request.labels[containerLabels.container] ?? "",
      template: request.template,
    };
    const mounts = await this.#mount(container, projections, environment);
    const target = findTerminationLogTarget(request.template, mounts);
    if (target !== undefined) {
      const source = await this.terminationLogs.create(request);
      mounts.push({ kind: "bind", source, target, readOnly: false });
    }
    const template = { ...request.template, mounts };
    return await this.#withValues(container, { ...request, template }, environment);
  }

  /**
   * Rewrites the directories whose sources have changed, or that have lost files. One failure does
   * not hold up the rest.
   */
  async refresh(options: Abortable): Promise<void> {
    this.terminationLogs.emptyOversized();
    const failures: unknown[] = [];
    for (const task of this.#memory.tasks) {
      const pod = await this.#findPod(task, undefined, options);
      const containers = pod
        ? containersOf(pod.pod.template).map((each) => ({ ...pod, ...each }))
        : [];
      for (const container of containers) {
        const live = listPossibleProjections(container.template).filter(
          (each) => !each.subpath && existsSync(this.#pathOf(container, each.target)),
        );
        for (const projection of live)
          await this.#write(container, projection).catch((error: unknown) => failures.push(error));
      }
    }
    // A missing source needs no retry, since its return is a change.
    const failure = failures.find(
      (each) => !(each instanceof CodedError && each.reason === "config_unavailable"),
    );
    if (failure !== undefined) throw failure;
  }

  /** A container needs its directories until it exits. Returns whether any are left for that reason. */
  async removeEnded(options: Abortable): Promise<boolean> {
    const { state, runtime } = this.#deps;
    this.terminationLogs.retainSaved((id) => state.get().tasks.has(id));
    const ended = new Set(
      [...this.#memory.tasks].filter((id) => !mayStartContainers(state.get().tasks.get(id))),
    );
    if (ended.size === 0) return false;
    const running = (await runtime.list(options)).filter((each) => each.state.kind === "running");
    const exited = ended.difference(new Set(running.map(({ taskId }) => taskId)));
    for (const id of exited) await this.terminationLogs.release(id);
    this.#memory.retain((id) => !exited.has(id));
    for (const id of exited) this.#written.delete(id);
    return exited.size < ended.size;
  }

  async #findPod(
    task: TaskId,
    address: string | undefined,
    options: Abortable,
  ): Promise<Pod | undefined> {
    const { state, runtime, signer, valueSets, readApiAuthority } = this.#deps;
    this.#engine ??= await runtime.info(options);
    const memory = await this.#memory.select(task);
    const pod = findPodFacts(state.get(), task, { capacity: this.#engine, address });
    if (pod === undefined || !mayStartContainers(state.get().tasks.get(task))) return undefined;
    const { namespace, sandbox } = pod;
    const opened = new Map<object, ReturnType<ValueSets["open"]>>();
    const openSet = async ({ kind, name }: SetReference) => {
      if (kind === apiAuthoritySet.kind && name === apiAuthoritySet.name)
        return new Map([["ca.crt", Buffer.from(await readApiAuthority())]]);
      const set = findValueSet(state.get(), { kind, namespace, name });
      return set && (await opened.getOrInsertComputed(set, () => valueSets.open(set, options)));
    };
    const account = { namespace, name: sandbox.serviceAccount ?? "" };
    return {
      task,
      pod,
      engine: this.#engine,
      memory,
      openSet,
      signToken: (audience) => signPodToken(signer, task, account, audience),
    };
  }

  /** Returns all mounts of the container. Inner ones come first, since their type must be known. */
  async #mount(
    container: Container,
    projections: readonly ProjectionSpec[],
    environment: Environment,
  ) {
    const mounts = [...container.template.mounts];
    if (projections.length > 0) await this.#makeDirectory(container);
    for (const projection of projections.toSorted((a, b) => b.target.length - a.target.length)) {
      const { target, subpath, expandsSubpath } = projection;
      const root = this.#pathOf(container, target);
      let source = root;
      if (!subpath) addMountPoints(root, target, mounts);
      // A restart can do with the files of the last run.
      await this.#write(container, projection).catch((error: unknown) => {
        if (findCurrentFiles(root) === undefined) throw error;
      });
      if (subpath) {
        const path = toRelativePath(
          expandsSubpath ? environment.expandPath(subpath) : subpath,
          target,
        );
        source = join(findCurrentFiles(root) ?? root, path);
        addMountPoint(source, "directory");
        addMountPoints(source, target, mounts);
      }
      mounts.push({ kind: "bind", source, target, readOnly: true });
    }
    return mounts;
  }

  /** Puts the values into the command, or into a launcher if the engine must not see them. */
  async #withValues(
    container: Container,
    request: ContainerRequest,
    environment: Environment,
  ): Promise<ContainerRequest> {
    const { template } = request;
    const plan = planLauncher(template, environment);
    if (plan === undefined) return { ...request, template: expandCommand(template, environment) };
    const executable = buildLauncher(
      container.engine.arch,
      plan.replacements,
      template.engine?.umask,
    );
    assert(executable !== undefined, "a node that runs a sandbox can run a launcher");
    await this.#makeDirectory(container);
    const source = this.#pathOf(container, launcherPath);
    rmSync(source, { force: true });
    writeFileSync(source, executable, { mode: 0o600 });
    chmodSync(source, 0o111);
    const withReferences = { ...template, environment: plan.environment };
    return mountLauncher({ ...request, template: withReferences }, source);
  }

  async #write(container: Container, projection: ProjectionSpec): Promise<void> {
    const { task, pod, template, engine, memory } = container;
    const path = this.#pathOf(container, projection.target);
    const sets = setsOfEntries(pod.namespace, projection.files).map(
      (name) => findValueSet(this.#deps.state.get(), name)?.version,
    );
    const version = JSON.stringify([sets, pod.labels, pod.annotations]);
    const written = this.#written.get(task)?.get(path);
    if (written?.version === version && hasFiles(path, written.paths)) return;
    const files = await resolveFiles(container, projection, template);
    const bytes = files.reduce((sum, file) => sum + sizeInMemory(file), 0);
    const others = [...(this.#written.get(task) ?? [])].filter(([other]) => other !== path);
    checkPodBytes(others.reduce((sum, [, each]) => sum + each.bytes, bytes));
    const root = template.engine?.userNamespace === "host" ? undefined : engine.remappedRoot;
    // The task may have been cleaned up meanwhile.
    memory.makeDirectory(task);
    swapFiles(
      path,
      files.map((file) => toHostOwner(file, root)),
      this.#digestKey,
    );
    const paths = files.map((file) => file.path);
    this.#written.getOrInsert(task, new Map()).set(path, { version, bytes, paths });
  }

  async #makeDirectory({ task, memory }: Pod): Promise<void> {
    memory.makeDirectory(task);
    if (memory === this.#memory.shared) await this.#allowExecution();
  }

  #pathOf({ task, name, memory }: Container, target: string): string {
    return join(memory.root, task, hash("sha256", `${name}\0${target}`).slice(0, 24));
  }
}

function addMountPoints(root: string, target: string, mounts: readonly MountSpec[]): void {
  for (const { mount, path } of listNested(target, mounts)) {
    const found =
      mount.kind === "bind" ? statSync(mount.source ?? "", { throwIfNoEntry: false }) : undefined;
    addMountPoint(join(root, path), found?.isDirectory() === false ? "file" : "directory");
  }
}
