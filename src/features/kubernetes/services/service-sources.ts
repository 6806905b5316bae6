// Lists what appears as a Service, with its endpoints: frontends, Compose services and the API.

import type { IService } from "kubernetes-models/v1/Service";
import type { IServicePort } from "kubernetes-models/v1/ServicePort";
import type { IServiceSpec } from "kubernetes-models/v1/ServiceSpec";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import {
  type Frontend,
  findFrontend,
  frontendKey,
} from "../../../model/state/frontends/frontend.ts";
import {
  findPodHostname,
  listCandidateServices,
  resolveTargetPort,
  selectPods,
} from "../../../model/state/frontends/select-pods.ts";
import {
  type Service,
  serviceAddress,
  serviceKeyOf,
  statusOf,
  type Task,
  taskAddress,
  tasksOf,
} from "../../../model/state/index.ts";
import { apiAddress, apiPort } from "../../../model/state/network/address-range.ts";
import { recordsOf } from "../../../model/state/objects/stored-object.ts";
import { clusterCreatedAtMs } from "../cluster/facts.ts";
import { escapeName, type ObjectMeta } from "../object.ts";
import { serviceLabel } from "../pods/find-task.ts";
import type { View } from "../resource.ts";
import { formatTime } from "../time.ts";
import { setServiceDefaults } from "./service-defaults.ts";

export type ServiceEndpoint = {
  readonly address: string;
  /** The endpoint's own port for each of the Service's ports, if it has one. */
  readonly targets: readonly (number | undefined)[];
  readonly task?: Task;
  readonly hostname?: string | undefined;
};

/** The functions return the same while the inputs keep their identity. */
type ServiceSource = {
  readonly key: string;
  readonly inputs: readonly unknown[];
  readonly buildService: () => IService;
  readonly listEndpoints: () => readonly ServiceEndpoint[];
};

/** The Services that have endpoints. */
export function* listServiceSources(view: View): Generator<ServiceSource> {
  for (const frontend of recordsOf(view.state, "frontend").values()) {
    if (Object.keys(frontend.record.selector).length > 0) yield fromFrontend(frontend, view);
  }
  yield* listDerivedServices(view);
}

export function* listDerivedServices(view: View): Generator<ServiceSource> {
  const { state } = view;
  if (state.addresses === undefined) return;
  yield fromApi(apiAddress(state.addresses.range), view);
  for (const [key, service] of state.services) {
    const { namespace, name, owner, mode } = service.spec;
    if (owner || isJobMode(mode) || key === "default/kubernetes") continue;
    if (!findFrontend(state, frontendKey(namespace, name))) yield fromCompose(service, view);
  }
}

function listInputs(service: Service, { state, observations }: View): readonly unknown[] {
  const key = serviceKeyOf(service.spec);
  const ofTasks = tasksOf(state, key).flatMap((task) => [
    task,
    statusOf(observations, task),
    state.nodes.get(task.nodeId),
    observations.members.get(task.nodeId),
  ]);
  return [service, state.addresses?.services.get(key), ...ofTasks];
}

function fromFrontend(frontend: Frontend, view: View): ServiceSource {
  const { state } = view;
  return {
    key: frontend.uid,
    inputs: [
      frontend,
      ...listCandidateServices(state, frontend).flatMap((each) => listInputs(each, view)),
    ],
    buildService: () => view.decode(frontend),
    listEndpoints: () =>
      selectPods(state, frontend).flatMap((pod) => {
        const address = taskAddress(state, pod.task);
        const targets = frontend.record.ports.map((port) => resolveTargetPort(port, pod.sandbox));
        return address
          ? { address, targets, task: pod.task, hostname: findPodHostname(pod, frontend) }
          : [];
      }),
  };
}

function fromCompose(service: Service, view: View): ServiceSource {
  const { state } = view;
  const { spec, createdAtMs } = service;
  const key = serviceKeyOf(spec);
  return {
    key,
    inputs: listInputs(service, view),
    buildService() {
      const name = escapeName(spec.name);
      const labels = { [serviceLabel]: name };
      const clusterIP = serviceAddress(state, key) ?? "None";
      return buildService({ name, namespace: escapeName(spec.namespace), labels }, createdAtMs, {
        clusterIP,
        selector: labels,
        ports: listComposePorts(service, view),
      });
    },
    listEndpoints() {
      const targets = listComposePorts(service, view).map(({ port }) => port);
      return tasksOf(state, key).flatMap((task) => {
        const address = taskAddress(state, task);
        return address && !task.result ? { address, targets, task } : [];
      });
    },
  };
}

/** A Compose service need not declare its ports, so those that it listens on count too. */
function listComposePorts({ spec }: Service, { state, observations }: View): IServicePort[] {
  const networks = tasksOf(state, serviceKeyOf(spec)).flatMap(
    (task) => statusOf(observations, task)?.network ?? [],
  );
  return (["tcp", "udp"] as const).flatMap((protocol) => {
    const ports = new Set([
      ...(protocol === "tcp" ? spec.template.exposedPorts : []),
      ...spec.ports.flatMap((port) => (port.protocol === protocol ? port.target : [])),
      ...networks.flatMap((network) => network[protocol]),
    ]);
    return [...ports]
      .sort((a, b) => a - b)
      .map((port) => ({
        name: `${protocol}-${port}`,
        port,
        protocol: protocol === "tcp" ? "TCP" : "UDP",
      }));
  });
}

function fromApi(address: string, view: View): ServiceSource {
  const port = apiPort;
  const labels = { component: "apiserver", provider: "kubernetes" };
  const createdAtMs = clusterCreatedAtMs(view);
  return {
    key: "api",
    inputs: [address, createdAtMs],
    buildService: () =>
      buildService({ name: "kubernetes", namespace: "default", labels }, createdAtMs, {
        clusterIP: address,
        ports: [{ name: "https", port }],
      }),
    listEndpoints: () => [{ address, targets: [port] }],
  };
}

function buildService(
  metadata: ObjectMeta,
  createdAtMs: number,
  spec: IServiceSpec & { readonly clusterIP: string },
): IService {
  const uid = deriveUuid(`Service ${metadata.namespace}/${metadata.name} ${createdAtMs}`);
  const service: IService = {
    apiVersion: "v1",
    kind: "Service",
    metadata: { ...metadata, uid, creationTimestamp: formatTime(createdAtMs) },
    spec: {
      ...spec,
      clusterIPs: [spec.clusterIP],
      ipFamilies: ["IPv4"],
      ipFamilyPolicy: "SingleStack",
    },
    status: { loadBalancer: {} },
  };
  setServiceDefaults(service);
  return service;
}
