import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { RegistryLogin } from "../../../model/spec/images/registry-login.ts";

/**
 * Stores a registry credential in the cluster. The username is encrypted too, since it may be a
 * token.
 */
export async function storeLogin(
  { client, signal }: DeployContext,
  name: string,
  login: RegistryLogin,
  options: { readonly goesWithUsers?: true } = {},
) {
  const data = Buffer.from(JSON.stringify(login)).toString("base64");
  return await client.call("putValue", {
    params: { kind: "login", name },
    body: { data, ...options },
    signal,
  });
}
