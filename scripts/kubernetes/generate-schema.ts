// `node scripts/kubernetes/generate-schema.ts` rewrites the schema table. It needs the programs
// that `npm run setup:test` installs.

import { readFileSync, writeFileSync } from "node:fs";
import type { TypeRow } from "../../src/features/kubernetes/schema/table-format.ts";
import { describeBuiltinType, type OpenApiSchema, toTypeId } from "./builtin-types.ts";
import { readDescriptors } from "./descriptors.ts";
import { describeGatewayType, gatewayPrefix } from "./gateway-types.ts";
import { ReferenceServer } from "./reference-server.ts";
import { requireKubeTool } from "./tools.ts";

const builtinKinds = {
  v1: `ConfigMap Endpoints Event LimitRange Namespace Node PersistentVolume PersistentVolumeClaim Pod
    ReplicationController ResourceQuota Secret Service ServiceAccount`,
  "apps/v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
  "authentication.k8s.io/v1": "SelfSubjectReview TokenRequest",
  "authorization.k8s.io/v1": "SelfSubjectAccessReview SelfSubjectRulesReview",
  "autoscaling/v1": "HorizontalPodAutoscaler Scale",
  "autoscaling/v2": "HorizontalPodAutoscaler",
  "batch/v1": "CronJob Job",
  "coordination.k8s.io/v1": "Lease",
  "discovery.k8s.io/v1": "EndpointSlice",
  "networking.k8s.io/v1": "Ingress IngressClass NetworkPolicy",
  "node.k8s.io/v1": "RuntimeClass",
  "policy/v1": "Eviction PodDisruptionBudget",
  "rbac.authorization.k8s.io/v1": "ClusterRole ClusterRoleBinding Role RoleBinding",
  "scheduling.k8s.io/v1": "PriorityClass",
  "storage.k8s.io/v1": "StorageClass",
};
const gatewayKinds = ["Gateway", "GatewayClass", "HTTPRoute", "ReferenceGrant"];

const kinds: Record<string, string> = { "v1/DeleteOptions": "meta.v1.DeleteOptions" };
const schemas = new Map<string, [name: string, schema: OpenApiSchema]>();
await using server = await ReferenceServer.start();
for (const [apiVersion, names] of Object.entries(builtinKinds)) {
  const isCore = apiVersion === "v1";
  const { body } = await server.request(
    "GET",
    `/openapi/v3/${isCore ? "api" : "apis"}/${apiVersion}`,
  );
  for (const entry of Object.entries<OpenApiSchema>(JSON.parse(body.toString()).components.schemas))
    schemas.set(toTypeId(entry[0]), entry);
  const prefix = isCore ? "core.v1" : apiVersion.replace(/(\..*)?\//, ".");
  for (const kind of names.split(/\s+/)) kinds[`${apiVersion}/${kind}`] = `${prefix}.${kind}`;
}
for (const version of ["v1", "v1beta1"])
  for (const kind of gatewayKinds)
    kinds[`gateway.networking.k8s.io/${version}/${kind}`] = gatewayPrefix + kind;

const descriptors = readDescriptors(readFileSync(requireKubeTool("kubectl")));
const types = new Map<string, TypeRow>();

function addType(id: string): void {
  if (types.has(id) || !id.includes(".")) return;
  const builtin = schemas.get(id);
  const row = builtin
    ? describeBuiltinType(...builtin, descriptors)
    : describeGatewayType(id.replace(gatewayPrefix, ""));
  types.set(id, row);
  for (const { type } of Object.values(row.fields)) addType(type.replace(/^\W+/, ""));
}

for (const id of Object.values(kinds)) addType(id);
const table = { kinds, types: Object.fromEntries([...types].sort(([a], [b]) => (a < b ? -1 : 1))) };
const oneLinePerField = JSON.stringify(table, null, 1).replaceAll(/\n {5,}|\n {4}(?=\})/g, "");
writeFileSync(
  new URL("../../src/features/kubernetes/schema/table.json", import.meta.url),
  `${oneLinePerField}\n`,
);
