import { useState } from "preact/hooks";
import { messageOf } from "../../../lib/index.ts";
import {
  type Change,
  changeKinds,
  mostReplicas,
  type Question,
  questionOf,
} from "../../model/index.ts";
import { seldomMs, useAnswer, useSettled } from "../hooks.ts";
import { update, usePage } from "../page.ts";
import { Answered, Command, Difference } from "../parts/bits.tsx";
import { CloseButton, Dialog } from "./dialog.tsx";

/** The confirmation dialog for every change. Shows its effect and the equivalent CLI command. */
export function Ask({ change }: { readonly change: Change }) {
  const page = usePage();
  const [replicas, setReplicas] = useState(change.kind === "scale" ? change.replicas : 0);
  const [name, setName] = useState("");
  const [sending, setSending] = useState<{ readonly failure?: string }>();
  const [refusals, setRefusals] = useState(0);
  const settled = useSettled(replicas);
  const answer = useAnswer(
    async (client, signal) => {
      const wanted = change.kind === "scale" ? { ...change, replicas: settled } : change;
      return {
        ...(await questionOf(wanted, { client, mirror: page.live.mirror, signal })),
        settled,
      };
    },
    // Refetch the preview after a rejection, since the service may have changed.
    [settled, refusals],
    seldomMs,
  );
  const question = answer?.value;
  // Submit only what the preview shows.
  const isReady =
    question?.settled === replicas &&
    name === (question.nameToType ?? "") &&
    (sending === undefined || sending.failure !== undefined);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!isReady) return;
    setSending({});
    question.perform(AbortSignal.timeout(60_000)).then(
      (said) => update(page, { overlay: undefined, said }),
      (error: unknown) => {
        setSending({ failure: messageOf(error) });
        setRefusals(refusals + 1);
        if (page.screen.get().overlay === undefined) update(page, { said: messageOf(error) });
      },
    );
  };
  const { label } = changeKinds[change.kind];
  return (
    <Dialog title={question?.title ?? label}>
      <form onSubmit={submit}>
        {change.kind === "scale" && <Replicas first={change.replicas} onChange={setReplicas} />}
        <div aria-live="polite">
          <Answered answer={answer}>{(it) => <Effect question={it} />}</Answered>
        </div>
        {question?.nameToType && (
          <label class="field">
            <span>
              To confirm, type <b>{question.nameToType}</b>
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
            class={question?.nameToType ? "button main danger" : "button main"}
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
  readonly first: number;
  readonly onChange: (replicas: number) => void;
}) {
  return (
    <label class="field">
      Replicas
      <input
        type="number"
        min={0}
        max={mostReplicas}
        defaultValue={props.first}
        onFocus={(event) => event.currentTarget.select()}
        onInput={(event) => props.onChange(event.currentTarget.valueAsNumber)}
      />
    </label>
  );
}

function Effect({ question }: { readonly question: Question }) {
  return (
    <>
      <h3>What will happen</h3>
      <ul class="effect">
        {question.effect.map(({ text, tone, change }) => (
          <li key={text} class={tone}>
            <Difference text={text} change={change} />
          </li>
        ))}
      </ul>
      <h3>CLI equivalent</h3>
      <Command text={question.command} />
    </>
  );
}
