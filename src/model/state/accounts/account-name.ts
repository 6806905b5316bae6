// The names under which bindings and the audit log know a service account.

export type AccountName = { readonly namespace: string; readonly name: string };

export function userNameOf({ namespace, name }: AccountName): string {
  return `system:serviceaccount:${namespace}:${name}`;
}

export function groupsOf({ namespace }: AccountName): readonly string[] {
  return ["system:serviceaccounts", `system:serviceaccounts:${namespace}`, "system:authenticated"];
}
