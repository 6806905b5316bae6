// The Service kind.

import type { IService } from "kubernetes-models/v1/Service";
import { clusterIpOf } from "../../../model/state/frontends/frontend.ts";
import { hasRecord, type StoredObject } from "../../../model/state/objects/stored-object.ts";
import { ingressAddressSource, listIngressAddresses } from "../cluster/facts.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { nameOf } from "../object.ts";
import { serviceLabel } from "../pods/find-task.ts";
import type { Resource, View } from "../resource.ts";
import { keepRestricted } from "../routes/keep-restricted.ts";
import { StatusError } from "../status.ts";
import { findComposeServiceByName } from "../workloads/compose-workloads.ts";
import { compileService, inspectService } from "./compile-service.ts";
import { prepareService, setServiceDefaults } from "./service-defaults.ts";
import { listDerivedServices } from "./service-sources.ts";
import { validateService } from "./validate-service.ts";

export const serviceResource: Resource<IService> = {
  group: "",
  version: "v1",
  kind: "Service",
  plural: "services",
  shortNames: ["svc"],
  isNamespaced: true,
  isInAll: true,
  selectableFields: ["spec.clusterIP", "spec.type"],
  columns: [
    nameColumn,
    { name: "Type", cell: ({ spec }) => spec?.type ?? "" },
    { name: "Cluster-IP", cell: ({ spec }) => spec?.clusterIP ?? "<none>" },
    { name: "External-IP", cell: formatExternalAddresses },
    { name: "Port(s)", cell: formatPorts },
    ageColumn,
    {
      name: "Selector",
      isWide: true,
      cell: ({ spec }) =>
        Object.entries(spec?.selector ?? {})
          .map((pair) => pair.join("="))
          .sort()
          .join() || "<none>",
    },
  ],
  stored: {
    nameRule: "serviceName",
    guard: { beforeCommit: keepRestricted },
    setDefaults: setServiceDefaults,
    prepare: prepareService,
    validate: validateService,
    compile: compileService,
    inspect: inspectService,
    present: presentService,
    inputs: (stored, { state }) => [isPublished(stored) && ingressAddressSource(state)],
  },
  derived: {
    update: (_service, previous) => refuseWrite(previous),
    delete: async (service) => {
      // `kubectl delete all --all` includes the Service of the API, which is always recreated.
      if (service.metadata?.labels?.[serviceLabel] !== undefined) refuseWrite(service);
    },
    mayInclude: (view, object) =>
      object.name === "kubernetes" || findComposeServiceByName(view, object) !== undefined,
    groups: (view) =>
      listDerivedServices(view).map(({ key, inputs, buildService }) => ({
        key,
        inputs,
        build: () => [buildService()],
      })),
  },
};

function refuseWrite(service: IService): never {
  const subject = `Service ${nameOf(service)}`;
  throw service.metadata?.labels?.[serviceLabel] === undefined
    ? new StatusError("Forbidden", `${subject} is the cluster's own API. Choose another name.`)
    : new StatusError(
        "Conflict",
        `${subject} shows a Compose service. Change its Compose file, and run: skein up`,
      );
}

function isPublished(stored: StoredObject): boolean {
  return (
    hasRecord(stored, "frontend") &&
    stored.record.ports.some(({ publication }) => publication === "granted")
  );
}

function presentService(document: IService, stored: StoredObject, view: View): IService {
  if (!hasRecord(stored, "frontend")) return document;
  const { record } = stored;
  const clusterIP = clusterIpOf(record);
  const ports = document.spec?.ports?.map((port, i) => {
    const nodePort = record.ports[i]?.nodePort;
    return nodePort ? { ...port, nodePort } : port;
  });
  return {
    ...document,
    spec: {
      ...document.spec,
      ...(ports && { ports }),
      ...(clusterIP && { clusterIP, clusterIPs: [clusterIP] }),
    },
    status: { loadBalancer: isPublished(stored) ? { ingress: listIngressAddresses(view) } : {} },
  };
}

function formatExternalAddresses({ spec = {}, status }: IService): string {
  if (spec.type === "ExternalName") return spec.externalName ?? "";
  if (spec.type !== "LoadBalancer") return "<none>";
  return (
    status?.loadBalancer?.ingress?.map(({ ip, hostname }) => ip ?? hostname).join() ?? "<pending>"
  );
}

function formatPorts({ spec }: IService): string {
  const ports = spec?.ports?.map(
    ({ port, nodePort, protocol }) => `${port}${nodePort ? `:${nodePort}` : ""}/${protocol}`,
  );
  return ports?.join() || "<none>";
}
