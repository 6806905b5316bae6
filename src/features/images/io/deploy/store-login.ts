import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import type { RegistryLogin } from "../../../../model/spec/images/registry-login.ts";

/** The user's name is sealed with the rest: some registries take a token in its place. */
export async function storeLogin(
  { client, signal }: DeployContext,
  name: string,
  login: RegistryLogin,
  how: { readonly goesWithUsers?: true } = {},
) {
  const data = Buffer.from(JSON.stringify(login)).toString("base64");
  return await client.call("putValue", {
    params: { kind: "login", name },
    body: { data, ...how },
    signal,
  });
}
