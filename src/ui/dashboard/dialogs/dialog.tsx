import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { focusView } from "../keyboard.ts";
import { update, usePage } from "../page.ts";

type DialogProps = {
  readonly title: string;
  readonly class?: string;
  readonly children: ComponentChildren;
};

/** The browser's own: it keeps the focus inside, closes on Esc, and gives the focus back. */
export function Dialog(props: DialogProps) {
  const page = usePage();
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current;
    const opener = document.activeElement;
    dialog?.showModal();
    return () => {
      dialog?.close();
      if (!opener?.isConnected) focusView();
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={props.class}
      aria-labelledby="dialog-title"
      closedby="any"
      onCancel={() => update(page, { overlay: undefined })}
    >
      <h2 id="dialog-title" class="title">
        {props.title}
      </h2>
      {props.children}
    </dialog>
  );
}

/** Where there is nothing to type it has the focus, so that a key too many does no harm. */
export function CloseButton({ label }: { readonly label?: string }) {
  const page = usePage();
  return (
    <button
      type="button"
      class="act"
      autofocus={label === undefined}
      onClick={() => update(page, { overlay: undefined })}
    >
      {label ?? "Close"}
    </button>
  );
}
