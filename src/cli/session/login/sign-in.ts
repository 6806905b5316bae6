// Chooses the flow by which a person signs in. See docs/design/security.md#openid-connect.

import type { Configuration } from "openid-client";
import type { Provider } from "../../../api/contract/cluster/oidc.ts";
import { CodedError, codeOf, messageOf } from "../../../lib/index.ts";
import type { Session } from "../session.ts";
import { findBrowser, openBrowser } from "./browser.ts";
import { isRequestRefused, startCodeFlow } from "./code-flow.ts";
import { offersDeviceFlow, startDeviceFlow } from "./device-flow.ts";
import { callProvider, describeFailure, type ProviderTokens } from "./provider.ts";
import { formatRedirectUri, redirectPort } from "./redirect-listener.ts";

type SignInSession = Pick<Session, "environment" | "note" | "signal">;

/** Resolves when the person has approved the sign-in in a browser. */
export async function signIn(
  session: SignInSession,
  provider: Provider,
  { device }: { readonly device?: boolean },
): Promise<ProviderTokens> {
  const run = async (configuration: Configuration) =>
    device
      ? await (await startDeviceFlow(configuration)).finish(session)
      : await runBestFlow(session, configuration);
  try {
    return await callProvider(provider, run, session.signal);
  } catch (error) {
    if (codeOf(error) !== "unauthorized") throw error;
    const message = `${messageOf(error)} Try again, or have an admin check the client ${provider.clientId} there.`;
    throw new CodedError("unauthorized", message, { cause: error });
  }
}

async function runBestFlow(session: SignInSession, configuration: Configuration) {
  const { environment, note } = session;
  const browser = findBrowser(environment);
  if (browser === undefined) {
    const deviceFlow = await tryDeviceFlow(session, configuration);
    if (deviceFlow !== undefined) return await deviceFlow.finish(session);
  }
  using codeFlow = await startCodeFlow(configuration);
  const { url, port } = codeFlow;
  const uri = formatRedirectUri(port);
  if (port !== redirectPort)
    note(
      `notice: port ${redirectPort} is in use. If the provider refuses ${uri}, free that port.\n`,
    );
  const hasAlternative = browser !== undefined && offersDeviceFlow(configuration);
  if (hasAlternative && (await isRequestRefused(url, session))) {
    note(`notice: the provider refuses the redirect to ${uri}. An admin can allow it there.\n`);
    const deviceFlow = await tryDeviceFlow(session, configuration);
    if (deviceFlow !== undefined) return await deviceFlow.finish(session);
  }
  note(`To sign in, open ${url}\n`);
  if (browser === undefined)
    note(`If your browser is on another host, first forward its port ${port} to this one.\n`);
  else openBrowser(browser, url, environment);
  if (hasAlternative) note("If that page shows an error, run this again with --device.\n");
  return await codeFlow.finish(session);
}

/** Returns undefined if the provider lacks that flow, or does not allow it to this client. */
async function tryDeviceFlow({ note, signal }: SignInSession, configuration: Configuration) {
  if (!offersDeviceFlow(configuration)) return undefined;
  try {
    return await startDeviceFlow(configuration);
  } catch (error) {
    signal.throwIfAborted();
    note(`notice: the device flow is not available (${describeFailure(error)}).\n`);
    return undefined;
  }
}
