// Turns the mounts of a sandboxed pod into those that any engine knows.

import { chmod, readdir, realpath, stat } from "node:fs/promises";
import type { ContainerRequest } from "../../../../agent/runtime/index.ts";
import { findMount } from "../../../../agent/runtime/io/mount-table.ts";
import type { FileOwner } from "../../../../agent/runtime/user-remap.ts";
import { type Abortable, CodedError, messageOf, type TaskId } from "../../../../lib/index.ts";
import { withRemedy } from "../../../../model/reasons/failure.ts";
import { type MountSpec, mountsOf, storageKind } from "../../../../model/spec/index.ts";
import {
  claimNameOf,
  claimsOfTask,
  toBoundMount,
} from "../../../../model/state/claims/claim-mounts.ts";
import { type StorageMount, storageOfTask, templateOf } from "../../../../model/state/index.ts";
import type { PrestartHook } from "../../../../node/feature.ts";
import type { Provisioner } from "../../provisioner.ts";
import type { LocalVolumes } from "../local-volumes.ts";
import { refusal, storageRefusal } from "../prepare-mounts.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { type TaskAccess, TaskDirectories } from "./task-directories.ts";
import { grantGroup } from "./untrusted-tree.ts";

export class PodMounts {
  readonly #deps: VolumeDeps;
  readonly #local: LocalVolumes;
  readonly #provisioner: Provisioner;
  readonly #directories: TaskDirectories;
  /** The tasks that may have directories, each with its latest step. */
  readonly #steps: Map<TaskId, Promise<unknown>>;
  #remappedRoot: FileOwner | undefined;

  constructor(deps: VolumeDeps, local: LocalVolumes, provisioner: Provisioner) {
    this.#deps = deps;
    this.#local = local;
    this.#provisioner = provisioner;
    this.#directories = new TaskDirectories(deps.dataDirectory);
    this.#steps = new Map(this.#directories.list().map((id) => [id, Promise.resolve()]));
  }

  /** Replaces claims with their volumes, which are then checked and created like any other. */
  readonly resolveClaims: PrestartHook = async (request, options) => {
    const pod = this.#findPod(request);
    if (pod === undefined) return request;
    const { state, task, template } = pod;
    const problem = await this.#provisioner.prepare(state, task, options);
    if (problem !== undefined) throw storageRefusal(problem);
    const volumes = new Map(claimsOfTask(state, task).map(({ name, volume }) => [name, volume]));
    const mounts = request.template.mounts.map((mount) => {
      const volume = mount.kind === "claim" && volumes.get(claimNameOf(mount, template, task.slot));
      return volume ? toBoundMount(mount, volume) : mount;
    });
    return withMounts(request, mounts);
  };

  /**
   * Makes the sandbox mount all engine volumes of its pod. The engine then keeps them attached to
   * the host, and counts them as used even if the other containers only mount subpaths.
   */
  readonly holdVolumes: PrestartHook = async (request, options) => {
    const pod = this.#findPod(request);
    if (pod === undefined) return request;
    const { template } = await this.resolveClaims(
      withMounts(request, mountsOf(pod.template)),
      options,
    );
    const drivers = new Map(
      template.mounts
        .filter(({ kind }) => kind === "volume")
        .map(({ source, driver }) => [source, driver]),
    );
    const held = [...drivers].map(
      ([source, driver], i): MountSpec => ({
        kind: "volume",
        source,
        driver,
        target: `/volumes/${i}`,
        readOnly: true,
        noCopy: true,
      }),
    );
    return withMounts(request, [...request.template.mounts, ...held]);
  };

  /** Sets the permissions of volumes, and replaces scratch and subpath mounts with bind mounts. */
  readonly bindPaths: PrestartHook = async (request, { signal }) => {
    const pod = this.#findPod(request);
    if (pod === undefined) return request;
    const { fsGroup, checksRootGroupOnly = false } = pod.sandbox;
    const hostRoot = { uid: 0, gid: 0 };
    this.#remappedRoot ??= (await this.#deps.runtime.info({ signal })).remappedRoot ?? hostRoot;
    const root = request.template.engine?.userNamespace === "host" ? hostRoot : this.#remappedRoot;
    const access = {
      task: request.taskId,
      root,
      gid: fsGroup === undefined ? undefined : root.gid + fsGroup,
      signal,
    };
    const written = storageOfTask(pod.state, pod.task).filter(({ isWritten }) => isWritten);
    const prepare = async (mount: MountSpec) => {
      const storage = written.find(({ name }) => name === mount.source);
      if (storage) await this.#setPermissions(storage, access, checksRootGroupOnly);
      return await this.#bind(mount, access);
    };
    const { environment } = request.template;
    const expanded = request.template.mounts.map((mount) => expandSubpath(mount, environment));
    const mounts = await this.#inTurn(request.taskId, () =>
      Array.fromAsync(expanded, (mount) =>
        prepare(mount).catch((error: unknown) => {
          signal.throwIfAborted();
          const summary = `The mount at ${mount.target} cannot be prepared on ${this.#local.node}`;
          const remedy = "Check the path, and that the daemon runs as root on the host";
          throw refusal(`${summary}: ${messageOf(error)}. ${remedy}.`, { summary, remedy });
        }),
      ),
    );
    return withMounts(request, mounts);
  };

  /** The tasks that have directories and will start no more containers. */
  listEnded(): readonly TaskId[] {
    const { tasks } = this.#deps.state.get();
    return [...this.#steps.keys()].filter(
      (id) => tasks.get(id)?.desired !== "running" || tasks.get(id)?.result,
    );
  }

  async removeEnded(options: Abortable): Promise<void> {
    const ended = this.listEnded();
    if (ended.length === 0) return;
    const running = (await this.#deps.runtime.list(options)).filter(
      ({ state }) => state.kind === "running",
    );
    const failures: unknown[] = [];
    for (const id of ended.filter((each) => !running.some(({ taskId }) => taskId === each))) {
      await this.#inTurn(id, () => this.#directories.remove(id, options)).then(
        () => this.#steps.delete(id),
        (error: unknown) => failures.push(error),
      );
    }
    if (failures.length > 0) throw failures[0];
  }

  #findPod({ taskId }: ContainerRequest) {
    const state = this.#deps.state.get();
    const task = state.tasks.get(taskId);
    const template = task && templateOf(state, task);
    if (!task || !template?.sandbox || !this.#deps.runtime.volumes) return undefined;
    return mountsOf(template).length > 0
      ? { state, task, template, sandbox: template.sandbox }
      : undefined;
  }

  /** The containers of a pod may start concurrently. */
  #inTurn<T>(id: TaskId, step: () => Promise<T>): Promise<T> {
    const result = (this.#steps.get(id) ?? Promise.resolve()).then(step, step);
    this.#steps.set(id, result);
    return result;
  }

  /** Once per task, so that the permissions which an init container sets are kept. */
  async #setPermissions(
    { name, spec, binding }: StorageMount,
    access: TaskAccess,
    checksRootOnly: boolean,
  ) {
    if (!spec || !binding || binding.volume.record.ignoresFsGroup) return;
    const { task, root, gid, signal } = access;
    await this.#directories.once(task, name, async () => {
      const path = await this.#hostPathOf(spec, access);
      if (spec.kind === "volume" && (await isUntouched(path, root))) await chmod(path, 0o777);
      if (gid !== undefined) await grantGroup(path, { gid, checksRootOnly, signal });
    });
  }

  async #bind(mount: MountSpec, access: TaskAccess): Promise<MountSpec> {
    const { kind, target, readOnly, propagation, recursive, subpath = "" } = mount;
    if (kind === "image" || (kind !== "scratch" && subpath === "")) return mount;
    const path = await this.#hostPathOf(mount, access);
    // An engine with remapped users cannot enter the data directory.
    const source =
      subpath === "" && access.root.uid === 0
        ? path
        : await this.#directories.bind(path, subpath, access);
    return { kind: "bind", source, target, readOnly, propagation, recursive };
  }

  async #hostPathOf(mount: MountSpec, access: TaskAccess): Promise<string> {
    const { kind, source = "", driver, delivery } = mount;
    if (kind === "scratch") return await this.#directories.scratch(mount, access);
    if (kind === "bind" && delivery === undefined) return source;
    const volume = kind === "volume" ? await this.#local.store.find(source, access) : undefined;
    const path = volume?.mountpoint && (await realpath(volume.mountpoint));
    const mustBeMounted = !["engine", "plugin"].includes(storageKind(driver));
    if (path && (!mustBeMounted || (await findMount(path)).at === path)) return path;
    throw new Error(`the files of ${source} are not visible to the daemon`);
  }
}

function withMounts(request: ContainerRequest, mounts: readonly MountSpec[]): ContainerRequest {
  return { ...request, template: { ...request.template, mounts: [...mounts] } };
}

/** Whether a directory is still as the engine or a plugin created it. */
async function isUntouched(path: string, root: FileOwner): Promise<boolean> {
  const { uid, mode } = await stat(path);
  if (![0, root.uid].includes(uid) || (mode & 0o7777) !== 0o755) return false;
  return (await readdir(path)).every((name) => name === "lost+found");
}

/** An empty variable is an error, since the container would get a parent directory. */
function expandSubpath(mount: MountSpec, environment: Readonly<Record<string, string>>): MountSpec {
  if (!mount.expandsSubpath) return mount;
  const subpath = mount.subpath?.replaceAll(/\$\$|\$\(([^)]*)\)/g, (_, name?: string) => {
    const value = name === undefined ? "$" : Object.hasOwn(environment, name) && environment[name];
    if (value) return value;
    throw subpathError(mount, `uses the variable ${name}, which has no value`, "set it in env");
  });
  if (subpath?.startsWith("/") || subpath?.split("/").includes(".."))
    throw subpathError(mount, "leads outside the volume", 'make it a relative path without ".."');
  return { ...mount, subpath };
}

/** Omits the expanded path, which may come from a Secret. */
function subpathError({ target }: MountSpec, problem: string, remedy: string): Error {
  const summary = `The subPathExpr of the mount at ${target} ${problem}`;
  return new CodedError("invalid", ...withRemedy(summary, remedy, "config_unavailable"));
}
