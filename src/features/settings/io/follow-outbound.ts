// Applies the cluster's outbound proxy and CA to this daemon, without a restart.

import { messageOf, selectChanges, startController } from "../../../lib/index.ts";
import { configureOutbound } from "../../../lib/io/outbound.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import {
  clusterSettingsName,
  hiddenPart,
  splitProxyLogin,
  withProxyLogin,
} from "../../../model/state/automation/cluster-settings.ts";
import { findAutomation } from "../../../model/state/automation/records.ts";
import { sameValue } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Warnings } from "../../../node/feature.ts";
import { readAuthorities } from "../../../node/outbound-settings.ts";
import type { AutomationCredentials } from "../../secrets/io/automation-credentials.ts";

type Outbound = Parameters<typeof configureOutbound>[0];

/**
 * Returns warnings for what cannot be applied. The rest applies all the same: without its login
 * the proxy refuses a connection, which is better than connecting past it.
 */
export function followOutboundSettings(
  { state, sharedSettings, clock, logger, resources }: NodeContext,
  vault: Pick<AutomationCredentials, "openShared">,
): Warnings {
  let applied: { readonly settings: Outbound; readonly layer: Disposable } | undefined;
  /** Kept with its proxy, so that it is never sent to another. */
  let opened: { readonly url: string; readonly login: string | undefined } | undefined;
  let caProblem: string | undefined;

  function readCa(path: string | undefined): string | undefined {
    caProblem = undefined;
    try {
      return path === undefined ? undefined : readAuthorities(path);
    } catch (error) {
      caProblem = messageOf(error);
      return undefined;
    }
  }

  function resolveProxy(text: string): string {
    const { url, login } = splitProxyLogin(text);
    if (login !== hiddenPart) return text;
    return withProxyLogin(url, opened?.url === url ? opened.login : undefined);
  }

  function apply(): void {
    const { outboundProxy, outboundNoProxy, outboundCaFile } = sharedSettings.get();
    const settings = {
      proxy: outboundProxy && resolveProxy(outboundProxy),
      noProxy: outboundNoProxy,
      ca: readCa(outboundCaFile),
    };
    if (sameValue(settings, applied?.settings)) return;
    applied?.layer[Symbol.dispose]();
    applied = { settings, layer: configureOutbound(settings) };
  }

  apply();
  resources.defer(() => applied?.layer[Symbol.dispose]());
  resources.defer(sharedSettings.subscribe(apply));
  const controller = resources.use(
    startController({
      watch: [sharedSettings, selectChanges(state, ({ automations }) => [automations?.settings])],
      reconcile: async (options) => {
        const record = findAutomation(state.get(), "settings", clusterSettingsName.name);
        const proxy = sharedSettings.get().outboundProxy;
        const { url, login } = splitProxyLogin(proxy ?? "");
        if (login === hiddenPart && record !== undefined && record.spec.outboundProxy === proxy)
          opened = { url, login: (await vault.openShared(record, options))["login"] };
        apply();
        if (caProblem !== undefined) throw new Error(caProblem);
      },
      retryMaxMs: 30_000,
      failureMessage: "cannot apply the cluster's outbound settings; will retry",
      clock,
      logger,
    }),
  );
  return () => {
    const { failure } = controller;
    if (failure === undefined) return [];
    const summary = (node = "this node") =>
      `${node} cannot apply the cluster's outbound settings: ${failure.replace(/\.$/, "")}`;
    return [nodeWarning("settings_unusable", summary)];
  };
}
