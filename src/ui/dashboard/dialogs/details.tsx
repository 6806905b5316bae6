import { useState } from "preact/hooks";
import { paramsOf } from "../../model/index.ts";
import { seldomMs, useAnswer } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Answered, Facts } from "../parts/bits.tsx";
import { settingsOf } from "../settings.ts";
import { CloseButton, Dialog } from "./dialog.tsx";

/**
 * A dialog with a service's full spec. Values are masked until requested, since others may see the
 * screen.
 */
export function Details({ service }: { readonly service: string }) {
  const { role } = usePage();
  const [hasValues, setValues] = useState(false);
  const answer = useAnswer(
    (client, signal) => client.call("getService", { params: paramsOf(service), signal }),
    [],
    seldomMs,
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
      <Answered answer={answer}>
        {({ spec: { template, namespace: _, name: __, ...rest } }) => (
          <Facts
            of={settingsOf({ ...template, ...rest }, hasValues).map(([name, value]) => [
              name,
              <code key={name}>{value}</code>,
            ])}
          />
        )}
      </Answered>
    </Dialog>
  );
}
