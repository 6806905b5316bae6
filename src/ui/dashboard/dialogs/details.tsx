import { useState } from "preact/hooks";
import { toServiceParams } from "../../model/index.ts";
import { PolledResult, PropertyList } from "../components/primitives.tsx";
import { useDashboard } from "../context.ts";
import { rarePollMs, usePolled } from "../hooks.ts";
import { flattenSettings } from "../settings.ts";
import { CloseButton, Dialog } from "./dialog.tsx";

/**
 * A dialog with a service's full spec. Values are masked until requested, since others may see the
 * screen.
 */
export function DetailsDialog({ service }: { readonly service: string }) {
  const { role } = useDashboard();
  const [hasValues, setValues] = useState(false);
  const result = usePolled(
    (client, signal) => client.call("getService", { params: toServiceParams(service), signal }),
    [],
    rarePollMs,
  );
  return (
    <Dialog title={`Details of ${service}`} class="broad">
      <div class="actions">
        {role !== "viewer" && (
          <button type="button" class="button" onClick={() => setValues(!hasValues)}>
            {hasValues ? "Hide values" : "Show values"}
          </button>
        )}
        <CloseButton />
      </div>
      <PolledResult result={result}>
        {({ spec: { template, namespace: _, name: __, ...rest } }) => (
          <PropertyList
            of={flattenSettings({ ...template, ...rest }, hasValues).map(([name, value]) => [
              name,
              <code key={name}>{value}</code>,
            ])}
          />
        )}
      </PolledResult>
    </Dialog>
  );
}
