// Serves the `scale` subresource, as a view of `spec.replicas`.

import type { IScale } from "kubernetes-models/autoscaling/v1/Scale";
import { nameColumn } from "../columns.ts";
import type { KubeObject } from "../object.ts";
import { readManagers, trackUpdate, type Writer } from "../patch/managed-fields.ts";
import type { Column } from "../resource.ts";
import { formatSelector, type KubeSelector } from "../selectors.ts";
import { notFound } from "../status.ts";
import { formatTime } from "../time.ts";
import { scaleType } from "./endpoints.ts";
import { negotiateFormat } from "./format.ts";
import { findEntry, requireEntry } from "./read.ts";
import { jsonReply, type Operation, type Reply } from "./request.ts";
import { saveObject } from "./save.ts";
import { checkPreconditions, retryStale, Transaction } from "./transaction.ts";
import { applyBody, fieldManagerOf } from "./write.ts";

type Scalable = KubeObject & {
  spec?: { replicas?: number; selector?: KubeSelector & Record<string, string> };
  status?: { replicas?: number };
};

const columns: readonly Column<Scalable>[] = [
  nameColumn,
  { name: "Desired", cell: ({ spec }) => spec?.replicas ?? 0 },
  { name: "Available", cell: ({ status }) => status?.replicas ?? 0 },
];

export async function getScale(operation: Operation): Promise<Reply> {
  const format = negotiateFormat({ ...operation, resource: { ...operation.resource, columns } });
  return { body: format.single({ object: toScale((await requireEntry(operation)).object) }) };
}

export async function updateScale(operation: Operation): Promise<Reply> {
  const { resource, name, findings } = operation;
  return await retryStale(operation, async () => {
    const { entry, view } = await findEntry(operation);
    if (entry === undefined) throw notFound(resource, name);
    const scale = (await applyBody(operation, scaleType, toScale(entry.object))) as IScale;
    const { replicas = 0 } = scale.spec ?? {};
    if (replicas < 0) findings.invalid("spec.replicas", replicas, "use 0 or more");
    findings.throwIfInvalid(scaleType, name);
    checkPreconditions(operation, entry, scale.metadata);
    const transaction = new Transaction(operation, view);
    const { status: _status, ...before }: Scalable = entry.object;
    const [manager, time] = [fieldManagerOf(operation), formatTime(transaction.nowMs)];
    const { metadata = {} } = trackScale({ type: resource, manager, time }, before, replicas);
    const object = structuredClone({ ...before, metadata, spec: { ...before.spec, replicas } });
    return jsonReply(toScale(await saveObject(operation, transaction, object, entry)));
  });
}

/**
 * As in Kubernetes, scaling to 0 leaves the count without a manager, and scaling again does not
 * give it one. So stopping and starting a workload does not make the next apply conflict.
 */
function trackScale(writer: Writer, before: Scalable, replicas: number): KubeObject {
  const { replicas: current, ...spec } = before.spec ?? {};
  const isOwned = readManagers(before)?.some(
    ({ fieldsV1 }) => fieldsV1?.["f:spec"]?.["f:replicas"],
  );
  if (!isOwned || replicas === current) return before;
  const after: Scalable = { ...before, spec: { ...spec, ...(replicas > 0 && { replicas }) } };
  return trackUpdate({ ...writer, before, after, subresource: "scale" });
}

function toScale({ kind, metadata, spec, status }: Scalable): IScale {
  const {
    name = "",
    namespace = "",
    uid = "",
    resourceVersion = "",
    creationTimestamp = "",
  } = metadata ?? {};
  const { replicas, selector = {} } = spec ?? {};
  return {
    kind: "Scale",
    apiVersion: "autoscaling/v1",
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: replicas ? { replicas } : {},
    status: {
      replicas: status?.replicas ?? 0,
      selector: formatSelector(
        kind === "ReplicationController" ? { matchLabels: selector } : selector,
      ),
    },
  };
}
