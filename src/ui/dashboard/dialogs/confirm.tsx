import { useState } from "preact/hooks";
import { messageOf } from "../../../lib/index.ts";
import {
  type Confirmation,
  changeKinds,
  maxUiReplicas,
  prepareConfirmation,
  type UiChange,
} from "../../model/index.ts";
import { CopyableCommand, DiffLine, PolledResult } from "../components/primitives.tsx";
import { updateUi, useDashboard } from "../context.ts";
import { rarePollMs, useDebounced, usePolled } from "../hooks.ts";
import { CloseButton, Dialog } from "./dialog.tsx";

/** The confirmation dialog for every change. Shows its effect and the equivalent CLI command. */
export function ConfirmDialog({ change }: { readonly change: UiChange }) {
  const dashboard = useDashboard();
  const [replicas, setReplicas] = useState(change.kind === "scale" ? change.replicas : 0);
  const [name, setName] = useState("");
  const [sending, setSending] = useState<{ readonly failure?: string }>();
  const [rejections, setRejections] = useState(0);
  const settled = useDebounced(replicas);
  const result = usePolled(
    async (client, signal) => {
      const requested = change.kind === "scale" ? { ...change, replicas: settled } : change;
      return {
        ...(await prepareConfirmation(requested, {
          client,
          mirror: dashboard.live.mirror,
          signal,
        })),
        settled,
      };
    },
    // Refetch the preview after a rejection, since the service may have changed.
    [settled, rejections],
    rarePollMs,
  );
  const confirmation = result?.value;
  // Submit only what the preview shows.
  const isReady =
    confirmation?.settled === replicas &&
    name === (confirmation.nameToType ?? "") &&
    (sending === undefined || sending.failure !== undefined);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!isReady) return;
    setSending({});
    confirmation.perform(AbortSignal.timeout(60_000)).then(
      (toast) => updateUi(dashboard, { overlay: undefined, toast }),
      (error: unknown) => {
        setSending({ failure: messageOf(error) });
        setRejections(rejections + 1);
        if (dashboard.uiState.get().overlay === undefined)
          updateUi(dashboard, { toast: messageOf(error) });
      },
    );
  };
  const { label } = changeKinds[change.kind];
  return (
    <Dialog title={confirmation?.title ?? label}>
      <form onSubmit={submit}>
        {change.kind === "scale" && <Replicas initial={change.replicas} onChange={setReplicas} />}
        <div aria-live="polite">
          <PolledResult result={result}>{(it) => <Effect confirmation={it} />}</PolledResult>
        </div>
        {confirmation?.nameToType && (
          <label class="field">
            <span>
              To confirm, type <b>{confirmation.nameToType}</b>
            </span>
            <input
              autocomplete="off"
              autocapitalize="off"
              onInput={(event) => setName(event.currentTarget.value)}
            />
          </label>
        )}
        <p role="alert" class="broken">
          {sending?.failure}
        </p>
        <div class="actions">
          <CloseButton label="Cancel" />
          <button
            type="submit"
            class={confirmation?.nameToType ? "button main danger" : "button main"}
            disabled={!isReady}
          >
            {label}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

function Replicas(props: {
  readonly initial: number;
  readonly onChange: (replicas: number) => void;
}) {
  return (
    <label class="field">
      Replicas
      <input
        type="number"
        min={0}
        max={maxUiReplicas}
        defaultValue={props.initial}
        onFocus={(event) => event.currentTarget.select()}
        onInput={(event) => props.onChange(event.currentTarget.valueAsNumber)}
      />
    </label>
  );
}

function Effect({ confirmation }: { readonly confirmation: Confirmation }) {
  return (
    <>
      <h3>What will happen</h3>
      <ul class="effect">
        {confirmation.effect.map(({ text, tone, change }) => (
          <li key={text} class={tone}>
            <DiffLine text={text} change={change} />
          </li>
        ))}
      </ul>
      <h3>CLI equivalent</h3>
      <CopyableCommand text={confirmation.command} />
    </>
  );
}
