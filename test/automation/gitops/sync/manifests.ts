// Small objects for the tests of syncing.

import type { Document } from "../../../features/kubernetes/harness.ts";

export const pod = (app: string, image: string, spec = {}) => ({
  metadata: { labels: { app } },
  spec: { containers: [{ name: "main", image }], ...spec },
});
export const web = (image = "web:1", spec = {}) => ({
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name: "web" },
  spec: {
    replicas: 2,
    selector: { matchLabels: { app: "web" } },
    template: pod("web", image),
    ...spec,
  },
});
export const job = (image = "job:1", metadata = {}, spec = {}) => ({
  apiVersion: "batch/v1",
  kind: "Job",
  metadata: { name: "migrate", ...metadata },
  spec: { template: pod("job", image, { restartPolicy: "Never" }), ...spec },
});
export const core = (kind: string, name: string, rest = {}) => ({
  apiVersion: "v1",
  kind,
  metadata: { name },
  ...rest,
});
export const config = (name: string, value = "1") => core("ConfigMap", name, { data: { value } });
export const secret = (password: string) => core("Secret", "db", { stringData: { password } });
export const published = (name: string) =>
  core("Service", name, {
    spec: { type: "NodePort", selector: { app: "web" }, ports: [{ port: 80, nodePort: 30080 }] },
  });
export const claimSpec = {
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage: "1Gi" } },
};
export const ingress = (name: string) => {
  const backend = { service: { name: "web", port: { number: 80 } } };
  const rules = [
    { host: "shop.test", http: { paths: [{ path: "/", pathType: "Prefix", backend }] } },
  ];
  return core("Ingress", name, { apiVersion: "networking.k8s.io/v1", spec: { rules } });
};
export const withMetadata = (object: Document, metadata: object): Document => ({
  ...object,
  metadata: { ...object.metadata, ...metadata },
});
