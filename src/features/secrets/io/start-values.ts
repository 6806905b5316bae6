// Starts the handling of secrets, configs and registry credentials on a node.

import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { peerIdFromString } from "@libp2p/peer-id";
import { containerLabels } from "../../../agent/runtime/index.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import { onChange } from "../../../lib/coalesce.ts";
import { type Abortable, assert, messageOf } from "../../../lib/index.ts";
import {
  factsOfTask,
  findVersion,
  missingValueText,
  type ValueReference,
  valueKey,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { sharedMemoryOf } from "../../../node/paths.ts";
import { clusterKeySeed } from "../../../transport/io/pki/cluster-key.ts";
import { filesOf, isAtWork, SecretsError, withMountedFiles, withNamedFiles } from "../index.ts";
import { GrantedKeys } from "./granted-keys.ts";
import { KeyDesk } from "./key-desk.ts";
import { isInMemory, MemoryFiles } from "./memory-files.ts";
import { valueHandlers } from "./value-handlers.ts";

/** A burst of state changes triggers a single cleanup. */
const coalesceMs = 100;

/**
 * Returns the API handlers, and the prestart hook that gives tasks their secret and config files.
 */
export function startValues(context: NodeContext) {
  const { content, runtime, submit, state, clock } = context;
  const grants = new GrantedKeys(join(context.paths.data, "value-keys.json"), context.logger);
  const desk = startKeyDesk(context, grants);
  const memory = new MemoryFiles(memoryDirectory(context));
  clearUp(context, { grants, memory });
  content.keep(() =>
    [...(state.get().values?.values() ?? [])]
      .flatMap(({ versions }) => versions)
      .flatMap(({ body }) => (body?.kind === "piece" ? body : [])),
  );

  /** Returns the plaintext of a secret, config or credential that a task on this node needs. */
  async function open(reference: ValueReference, wanted: Abortable): Promise<Uint8Array> {
    const body = findVersion(state.get(), reference)?.body;
    if (body === undefined) throw new SecretsError("not_found", missingValueText(reference));
    if (body.kind === "sealed") return await desk.open(reference, body, wanted);
    await content.fetch(body, wanted).catch((cause: unknown) => {
      wanted.signal.throwIfAborted();
      const what = `Cannot fetch ${valueKey(reference)}. ${messageOf(cause)}`;
      throw new SecretsError("not_found", what, { cause });
    });
    return await buffer(content.read(body.digest));
  }

  const prestart: PrestartHook = async (request, wanted) => {
    const { taskId, template, labels } = request;
    if (template.values === undefined) return request;
    const engine = await runtime.info(wanted);
    const uses = [];
    for (const use of template.values) {
      const isTemplate = findVersion(state.get(), use)?.isTemplate ?? false;
      uses.push({ ...use, isTemplate, bytes: await open(use, wanted) });
    }
    const facts = factsOfTask(state.get(), taskId, engine);
    // Files written for a stopped task would never be cleaned up.
    if (facts === undefined || !isAtWork(state.get().tasks.get(taskId))) {
      throw new SecretsError("not_found", "The task was stopped while it was starting.");
    }
    const container = labels[containerLabels.container] ?? "";
    const paths = memory.write(taskId, container, filesOf(uses, template, facts));
    const withFiles = engine.kind === "process" ? withNamedFiles : withMountedFiles;
    return { ...request, template: withFiles(template, paths) };
  };

  const handlers = bindHandlers(valueHandlers, {
    state,
    submit,
    desk,
    content,
    now: () => clock.now(),
  });
  return { open, prestart, handlers, desk };
}

function startKeyDesk(context: NodeContext, grants: GrantedKeys) {
  const { network, raft, trust } = context;
  return new KeyDesk({
    network,
    clock: context.clock,
    state: context.state,
    voters: () => raft.status.get().voters,
    grants,
    ownSeed: context.identity.privateKey.raw.subarray(0, 32),
    publicKeyOf: (node) => {
      const { publicKey } = peerIdFromString(node);
      assert(publicKey?.type === "Ed25519", "node ids are Ed25519 keys");
      return publicKey.raw;
    },
    clusterPublicKey: Buffer.from(context.credentials.clusterPublicKey, "base64url"),
    clusterSeed: () => {
      const key = trust.clusterKey.get();
      return key && clusterKeySeed(key);
    },
  });
}

/** Never inside the data directory, which users copy. */
function memoryDirectory({ paths, self }: NodeContext): string {
  const hasOwn = paths.run !== paths.data && isInMemory(paths.run);
  return hasOwn ? join(paths.run, "values") : sharedMemoryOf(self);
}

/**
 * Removes a task's files and keys once it is to stop; its container keeps what it has mounted until
 * it exits. A daemon that only shuts down leaves them in place, as it does the containers.
 */
function clearUp(
  { state, self, removedBy, isSettled, clock, logger, resources }: NodeContext,
  { grants, memory }: { readonly grants: GrantedKeys; readonly memory: MemoryFiles },
): void {
  const look = () => {
    if (!isSettled.get()) return;
    try {
      grants.keepNeeded(state.get(), self);
      memory.keep((task) => isAtWork(state.get().tasks.get(task)));
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "failed to remove secret files of stopped tasks");
    }
  };
  resources.defer(onChange([state, isSettled], look, { delayMs: coalesceMs, clock }));
  look();
  resources.defer(() => {
    if (removedBy.get() === undefined) return look();
    grants.clear();
    memory.keep(() => false);
  });
}
