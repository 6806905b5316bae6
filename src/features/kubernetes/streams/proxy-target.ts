// Finds the task and port that a request for `pods/proxy` or `services/proxy` names.

import type { IEndpoints } from "kubernetes-models/v1/Endpoints";
import type { IService } from "kubernetes-models/v1/Service";
import { randomBelow } from "../../../lib/index.ts";
import { readPort } from "../../../model/spec/scalars.ts";
import type { Task } from "../../../model/state/index.ts";
import { findEntry, requireEntry } from "../api/read.ts";
import type { Operation } from "../api/request.ts";
import { findPodTask } from "../pods/find-task.ts";
import { endpointsResource } from "../services/endpoints.ts";
import { StatusError } from "../status.ts";
import { findContainer } from "./container.ts";

/** The host is only for the Host header: the connection goes to the task, never to an address. */
type PodPort = { readonly task: Task; readonly host: string; readonly port: number };

type ProxyTarget = PodPort & { readonly scheme: string };

export async function findProxyTarget(operation: Operation): Promise<ProxyTarget> {
  const parts = operation.name.split(":");
  const [scheme = "", name = "", port = ""] = parts.length === 3 ? parts : ["", ...parts];
  if (parts.length > 3 || name === "" || !["", "http", "https"].includes(scheme))
    throw new StatusError(
      "BadRequest",
      `Cannot proxy to "${operation.name}". Write NAME, NAME:PORT or https:NAME:PORT.`,
    );
  const find = operation.resource.kind === "Pod" ? findPodPort : pickEndpoint;
  return { ...(await find({ ...operation, name }, port)), scheme: scheme || "http" };
}

/** Defaults to the pod's first port, or 80. */
async function findPodPort(operation: Operation, text: string): Promise<PodPort> {
  const { pod, task } = await findContainer(operation);
  const declared = pod.spec?.containers.flatMap(({ ports = [] }) => ports) ?? [];
  const named = declared.find(({ name }) => text === "" || name === text);
  const port = named?.containerPort ?? readPort(text || "80");
  if (port === undefined)
    throw new StatusError(
      "BadRequest",
      `Pod ${operation.name} has no port "${text}". Give a port's number or name.`,
    );
  return { task, port, host: pod.status?.podIP ?? operation.name };
}

/** Picks one of the Service's ready pods. Defaults to its first TCP port. */
async function pickEndpoint(operation: Operation, text: string): Promise<PodPort> {
  const { name, namespace, backend } = operation;
  const service = (await requireEntry(operation)).object as IService;
  const servicePort = service.spec?.ports
    ?.filter(({ protocol = "TCP" }) => protocol === "TCP")
    .find((candidate) => ["", candidate.name, `${candidate.port}`].includes(text));
  const unavailable = (lack: string) =>
    new StatusError(
      "ServiceUnavailable",
      `Service ${name} has no ${lack}. See: kubectl describe service ${name}`,
    );
  if (servicePort === undefined) throw unavailable(`TCP port "${text}"`);

  const { entry, view } = await findEntry({ ...operation, resource: endpointsResource });
  const subsets = (entry?.object as IEndpoints | undefined)?.subsets ?? [];
  const candidates = subsets.flatMap(({ addresses = [], ports = [] }) => {
    const port = ports.find(
      (candidate) => (candidate.name ?? "") === (servicePort.name ?? ""),
    )?.port;
    return addresses.flatMap(({ ip, targetRef }) => {
      const metadata = { namespace, uid: targetRef?.uid ?? "" };
      const task = findPodTask(view, { apiVersion: "v1", kind: "Pod", metadata });
      return task && port ? { task, port, host: ip } : [];
    });
  });
  const picked = candidates[randomBelow(backend.random, candidates.length)];
  if (picked === undefined) throw unavailable("ready pod");
  return picked;
}
