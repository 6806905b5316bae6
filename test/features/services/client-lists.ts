// Routes with users and allowed networks, as Compose services and as Kubernetes objects.

import { serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { parseValid } from "../../compose/parse.ts";
import type { KubeHarness } from "../kubernetes/harness.ts";
import { ingress, rule } from "../kubernetes/routes/fixture.ts";

export const [office, home] = ["192.0.2.0/24", "198.51.100.7"];
export const user = (name: string, password = "A") => `${name}:{SHA}${password.repeat(27)}=`;
export const [ann, bob, eve] = [user("ann"), user("bob"), user("eve")];

type File = {
  readonly allow?: readonly string[];
  readonly basic_auth?: readonly string[];
  readonly image?: string;
  readonly project?: string;
};

export function compile({ image = "web:1", project = "shop", ...lists }: File) {
  const route = { host: `${project}.test`, port: 80, ...lists };
  const services = { web: { image, "x-ingress": [route] } };
  return parseValid(JSON.stringify({ name: project, services })).services;
}

export function listClients(spec: ServiceSpec | undefined): readonly string[] {
  const { allow = [], users = [] } = spec?.ingress[0]?.options ?? {};
  return [...allow, ...users.map(({ name, hash }) => `${name}:${hash}`)];
}

export function listDeployed(state: ClusterState): readonly string[] {
  return listClients(state.services.get(serviceKey("shop", "web"))?.spec);
}

const nginx = "nginx.ingress.kubernetes.io";
const rules = [rule("shop.test", "/", "a")];

export function site(...allow: readonly string[]) {
  return ingress("shop/web", { rules }, { [`${nginx}/allowlist-source-range`]: allow.join(", ") });
}

export function lockedBy(secret: string) {
  const annotations = { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: secret };
  return ingress("shop/web", { rules }, annotations);
}

export const locked = lockedBy("users");

export function toSecret(...users: readonly string[]) {
  const metadata = { name: "users", namespace: "shop" };
  return { apiVersion: "v1", kind: "Secret", metadata, data: { auth: btoa(users.join("\n")) } };
}

export async function listUsers(kube: KubeHarness): Promise<readonly string[]> {
  const { data } = await kube.get("Secret", "users", "shop");
  return atob(data.auth).split("\n");
}
