// Events: the native ones of the last hour, attached to the objects that kubectl describes.

import type { IEvent } from "kubernetes-models/v1/Event";
import type { IObjectReference } from "kubernetes-models/v1/ObjectReference";
import type { IPod } from "kubernetes-models/v1/Pod";
import {
  type EventsView,
  type EventView,
  isClusterWideEvent,
} from "../../../api/contract/observability/events.ts";
import { hideOtherNamespaces } from "../../../api/server/rbac/redaction.ts";
import { TokenScope } from "../../../api/server/rbac/scope.ts";
import { type Clock, serviceKey, taskId } from "../../../lib/index.ts";
import { deriveUuid, hashText } from "../../../lib/text-hash.ts";
import { objectsWithUid } from "../../../model/state/objects/stored-object.ts";
import type { EventsBackend } from "../../events/event-handlers.ts";
import { redactEvent } from "../../events/redact-event.ts";
import { nameColumn } from "../columns.ts";
import { escapeName, kubeNodeName, nameOf, namespaceOf } from "../object.ts";
import { podOfTask } from "../pods/find-task.ts";
import type { Column, DerivedGroup, Resource, View } from "../resource.ts";
import { listClaimWarnings } from "../storage/claim-warnings.ts";
import { formatAge, formatTime, parseTime } from "../time.ts";
import { toOwnerReference, workloadOf } from "../workloads/workload.ts";

type Deps = Pick<EventsBackend, "followEvents"> & { readonly clock: Clock };
type DerivedPods = Resource["derived"];
type Occurrence = Pick<EventView, "id" | "time" | "type" | "reason" | "message" | "node">;

const retentionMs = 3_600_000;
const maxEvents = 5_000;

/** The reasons for which Kubernetes has a well-known name. */
const reasons: Readonly<Record<string, string>> = {
  Placed: "Scheduled",
  Moved: "Scheduled",
  Pending: "FailedScheduling",
  Stopping: "Killing",
  StartFailed: "Failed",
  Restarted: "BackOff",
};

const schedulerReasons = ["Placed", "Moved", "Pending"];
const kubeletReasons = ["Started", "StartFailed", "Restarted", "Unhealthy", "Stopping", "Failed"];

const columns: readonly Column<IEvent>[] = [
  { name: "Last Seen", cell: ({ lastTimestamp }, { nowMs }) => formatAge(lastTimestamp, nowMs) },
  { name: "Type", cell: ({ type = "" }) => type },
  { name: "Reason", cell: ({ reason = "" }) => reason },
  {
    name: "Object",
    cell: ({ involvedObject: { kind, name } }) => `${kind?.toLowerCase()}/${name}`,
  },
  { name: "Source", isWide: true, cell: ({ source }) => source?.host ?? "" },
  { name: "Message", cell: ({ message = "" }) => message },
  { ...nameColumn, isWide: true },
];

/** What a viewer gets instead of an event's message, by its `source`, which copies of it share. */
const publicMessages = new WeakMap<object, string>();

export function createEventResource(
  { followEvents, clock }: Deps,
  pods: DerivedPods,
): Resource<IEvent> {
  let recent: readonly EventView[] = [];
  const add = ({ events }: EventsView) => {
    const sinceMs = clock.now() - retentionMs;
    recent = [...recent.filter(({ time }) => parseTime(time) >= sinceMs), ...events].slice(
      -maxEvents,
    );
  };
  return {
    group: "",
    version: "v1",
    kind: "Event",
    plural: "events",
    shortNames: ["ev"],
    isNamespaced: true,
    readOnlyReason: "Skein records events itself",
    columns,
    selectableFields: [
      "reason",
      "reportingComponent",
      "source",
      "type",
      ...["apiVersion", "kind", "name", "namespace", "uid", "fieldPath"].map(
        (field) => `involvedObject.${field}`,
      ),
    ],
    fieldPaths: { source: "source.component" },
    derived: {
      groups: (view) => [
        ...recent.map((event) => toGroup(event, view)),
        ...pendingPodGroups(pods, view),
        ...claimGroups(view, clock),
      ],
      follow: async (onChange, signal) => {
        const query = {
          objects: [],
          reasons: [],
          types: [],
          sinceMs: clock.now() - retentionMs,
          limit: maxEvents,
        };
        signal.addEventListener("abort", () => {
          recent = [];
        });
        for await (const batch of followEvents(query, { signal })) {
          add(batch);
          onChange();
        }
      },
    },
    redact: (event, grant, view) => {
      const message =
        grant.role === "viewer" ? publicMessages.get(event.source ?? {}) : event.message;
      return { ...event, message: hideOtherNamespaces(new TokenScope(grant, view), message ?? "") };
    },
  };
}

/** An event keeps its subject once that is known, even after the subject is gone. */
function toGroup(event: EventView, view: View): DerivedGroup<IEvent> {
  return {
    key: event.id,
    // Another node may report an event before this one has applied the entry that it follows.
    inputs: [view.state.index >= event.index],
    build: () => {
      const subject = findSubject(event, view);
      return subject ? [toEvent(event, subject, redactEvent(event, "viewer").message)] : [];
    },
  };
}

function findSubject(event: EventView, view: View): IObjectReference | undefined {
  const { state } = view;
  const [kind, id] = [event.object.split("/", 1)[0], event.objectId ?? ""];
  if (kind === "node") {
    // kubectl looks for a node's events under its name as the uid.
    const name = kubeNodeName(event.object.slice("node/".length));
    return isClusterWideEvent(event.reason)
      ? { apiVersion: "v1", kind: "Node", name, uid: name }
      : undefined;
  }
  const task = state.tasks.get(taskId(id));
  if (task !== undefined) {
    const { namespace, name, uid } = podOfTask(view, task);
    return { apiVersion: "v1", kind: "Pod", namespace, name, uid };
  }
  const [stored] = objectsWithUid(state, id).values();
  if (stored?.namespace) {
    const { namespace, name, uid } = stored;
    return { apiVersion: view.decode(stored).apiVersion, kind: stored.kind, namespace, name, uid };
  }
  const service = state.services.get(serviceKey(event.namespace ?? "", event.service ?? ""));
  // The rest are about a task that is gone, or an earlier service of the same name.
  if (service === undefined || id !== "" || parseTime(event.time) < service.createdAtMs)
    return undefined;
  const workload = workloadOf(service);
  const apiVersion = workload.kind === "Pod" ? "v1" : toOwnerReference(workload).apiVersion;
  return { apiVersion, namespace: escapeName(service.spec.namespace), ...workload };
}

/** A Pod without a node has no task, so no native event names it. */
function* pendingPodGroups(pods: DerivedPods, view: View): Iterable<DerivedGroup<IEvent>> {
  for (const { key, inputs, build } of (view.pending.size > 0 && pods?.groups(view)) || [])
    yield {
      key: `pending ${key}`,
      inputs,
      build: () => (build() as IPod[]).flatMap(describePending),
    };
}

function describePending(pod: IPod): readonly IEvent[] {
  const { message } =
    pod.status?.conditions?.find(({ reason }) => reason === "Unschedulable") ?? {};
  if (message === undefined) return [];
  const { uid = "", creationTimestamp: time = "" } = pod.metadata ?? {};
  const subject = {
    apiVersion: "v1",
    kind: "Pod",
    namespace: namespaceOf(pod),
    name: nameOf(pod),
    uid,
  };
  return [
    toEvent(
      { id: uid, time, type: "Warning", reason: "Pending", message, node: null },
      subject,
      message,
    ),
  ];
}

/** These last as long as their cause. */
function claimGroups(view: View, clock: Clock): readonly DerivedGroup<IEvent>[] {
  return listClaimWarnings(view).map(
    ({ claim: { kind, namespace, name, uid }, reason, summary, detail }) => ({
      key: `claim ${uid}`,
      inputs: [reason, detail],
      build: () => [
        toEvent(
          {
            id: uid,
            time: formatTime(clock.now()),
            type: "Warning",
            reason,
            message: `${summary} ${detail}`,
            node: null,
          },
          { apiVersion: "v1", kind, namespace, name, uid },
          summary,
        ),
      ],
    }),
  );
}

function toEvent(
  { id, time, type, reason, message, node }: Occurrence,
  involvedObject: IObjectReference,
  publicMessage: string,
): IEvent {
  const timestamp = formatTime(parseTime(time));
  const component = componentOf(involvedObject, reason);
  const source = { component, ...(node && { host: kubeNodeName(node) }) };
  publicMessages.set(source, publicMessage);
  return {
    apiVersion: "v1",
    kind: "Event",
    metadata: {
      // Lists are sorted by name, and so by time.
      name: `${involvedObject.name}.${parseTime(time).toString(16)}${hashText(id, 6)}`,
      namespace: involvedObject.namespace ?? "default",
      uid: deriveUuid(`event ${id}`),
      creationTimestamp: timestamp,
    },
    involvedObject,
    type,
    reason: reasons[reason] ?? reason,
    message,
    source,
    reportingComponent: component,
    count: 1,
    firstTimestamp: timestamp,
    lastTimestamp: timestamp,
  };
}

/** Tools select the events of a Pod by the component that would report them in Kubernetes. */
function componentOf({ kind }: IObjectReference, reason: string): string {
  if (kind !== "Pod") return "skein";
  if (schedulerReasons.includes(reason)) return "default-scheduler";
  return kubeletReasons.includes(reason) ? "kubelet" : "skein";
}
