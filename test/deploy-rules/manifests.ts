// A version of the project as Kubernetes objects.

import type { Document } from "../features/kubernetes/harness.ts";
import { findOwner, imageOf, listUsers, networks, type Version } from "./versions.ts";

const nginx = "nginx.ingress.kubernetes.io";

/** An object that may be refused for what is stored, or for a mistake, comes before all others. */
export function toObjects(version: Version): readonly Document[] {
  const { name, secret, config, uploads, users, api, database } = version;
  const objects = [
    toMistake(version),
    database && toDatabase(database),
    database && toClaim("data"),
    database && toService("db", 5432),
    database && version.isDatabasePublished && toLoadBalancer("db", 5432, 5432),
    uploads && toClaim("uploads"),
    secret && toObject("v1", "Secret", "key", { data: { key: btoa(secret) } }),
    config && toObject("v1", "ConfigMap", "settings", { data: { settings: config } }),
    users &&
      toObject("v1", "Secret", "users", { data: { auth: btoa(listUsers(users).join("\n")) } }),
    toMainWorkload(version),
    toService(name, 80),
    api && toApi(version),
    api && toService("api", 80),
    ...toRoutes(version),
    toPublishedPort(version),
  ];
  // A mistake takes the place of the right object.
  return [...Map.groupBy(objects.filter(Boolean), identify).values()].map(([first]) => first);
}

export function identify({ kind, metadata }: Document): string {
  return `${kind}/${metadata.name}`;
}

function toObject(apiVersion: string, kind: string, name: string, fields: object): Document {
  return { apiVersion, kind, metadata: { name, namespace: "shop" }, ...fields };
}

function toMistake(version: Version): Document | undefined {
  const { name, fault } = version;
  if (fault === "unknown key") return toWorkload(name, { imgae: "shop" });
  if (fault === "bad secret")
    return toObject("v1", "Secret", "key", { data: { key: "no base64!" } });
  if (fault !== "port twice") return undefined;
  const ports = [80, 81].map((targetPort) => ({ name: `p${targetPort}`, port: 80, targetPort }));
  return toObject("v1", "Service", name, { spec: { selector: { app: name }, ports } });
}

/** A token is for one pod, and variables for Services depend on which exist when it starts. */
const withoutOwnInputs = { automountServiceAccountToken: false, enableServiceLinks: false };

function toWorkload(name: string, container: object, pod: object = {}, spec: object = {}) {
  const containers = [{ name, ports: [{ containerPort: 80 }], ...container }];
  const template = {
    metadata: { labels: { app: name } },
    spec: { ...withoutOwnInputs, containers, ...pod },
  };
  const selector = { matchLabels: { app: name } };
  return toObject("apps/v1", "Deployment", name, { spec: { selector, template, ...spec } });
}

function toMainWorkload(version: Version): Document {
  const { name, fault, variable, user, secret, config, uploads, replicas } = version;
  const volumes = [
    secret && { name: "key", path: "/key", secret: { secretName: "key" } },
    config && { name: "settings", path: "/settings", configMap: { name: "settings" } },
    uploads && { name: "uploads", path: uploads, persistentVolumeClaim: { claimName: "uploads" } },
  ].filter((each) => each !== undefined);
  const container = {
    image: imageOf(version),
    env: [
      ...(variable ? [{ name: "MODE", value: variable }] : []),
      ...(fault === "main crashes" ? [{ name: "EXIT", value: "1" }] : []),
    ],
    volumeMounts: volumes.map(({ name, path }) => ({ name, mountPath: path })),
    ...(user && { securityContext: { runAsUser: user } }),
  };
  const status = fault === "migration fails" ? "1" : "0";
  const migration = {
    name: "migrate",
    image: container.image,
    env: [{ name: "EXIT", value: status }],
  };
  const pod = {
    volumes: volumes.map(({ path: _path, ...volume }) => volume),
    initContainers: version.hasMigration ? [migration] : [],
  };
  return toWorkload(name, container, pod, { replicas });
}

function toApi({ api, fault }: Version): Document {
  const env = fault === "api crashes" ? [{ name: "EXIT", value: "1" }] : [];
  return toWorkload("api", { image: `registry.test/api:${api}`, env });
}

function toDatabase(tag: string): Document {
  const container = {
    image: `postgres:${tag}`,
    ports: [{ containerPort: 5432 }],
    env: [{ name: "PGDATA", value: "/data" }],
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
  return { ...toWorkload("db", container, { volumes }, { replicas: 1 }), kind: "StatefulSet" };
}

function toClaim(name: string): Document {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  return toObject("v1", "PersistentVolumeClaim", name, { spec });
}

function toService(app: string, port: number): Document {
  return toObject("v1", "Service", app, { spec: { selector: { app }, ports: [{ port }] } });
}

function toLoadBalancer(app: string, port: number, targetPort: number, fields: object = {}) {
  const spec = { type: "LoadBalancer", selector: { app }, ports: [{ port, targetPort }] };
  return toObject("v1", "Service", `${app}-public`, {
    spec: { ...spec, allocateLoadBalancerNodePorts: false, ...fields },
  });
}

function toPublishedPort(version: Version): Document | undefined {
  const owner = findOwner(version, "port");
  const limit = version.isPortLocal ? { loadBalancerSourceRanges: ["127.0.0.0/8"] } : {};
  return owner && toLoadBalancer(owner, version.portNumber, 80, limit);
}

function toRoutes(version: Version): readonly (Document | undefined)[] {
  const { name, path, allow, users } = version;
  const restrictions = {
    ...(allow && { [`${nginx}/allowlist-source-range`]: networks[allow].join(",") }),
    ...(users && { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: "users" }),
  };
  const owner = findOwner(version, "apiRoute");
  return [
    path && toIngress("main", path, name, restrictions),
    owner && toIngress("api", "/api", owner, {}),
  ];
}

function toIngress(name: string, path: string, service: string, annotations: object): Document {
  const backend = { service: { name: service, port: { number: 80 } } };
  const rule = { host: "shop.test", http: { paths: [{ path, pathType: "Prefix", backend }] } };
  const ingress = toObject("networking.k8s.io/v1", "Ingress", name, { spec: { rules: [rule] } });
  return { ...ingress, metadata: { ...ingress.metadata, annotations } };
}
