import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/**
 * Keeps the greatest height that its content has had, so that frequent changes inside do not reflow
 * the page.
 */
export function StableHeight({ children }: { readonly children: ComponentChildren }) {
  const content = useRef<HTMLDivElement>(null);
  const [heightPx, setHeightPx] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => {
      const neededPx = Math.ceil(entry?.contentRect.height ?? 0);
      // Deferred, since a new scroll bar could resize the observed element.
      if (neededPx > heightPx) requestAnimationFrame(() => setHeightPx(neededPx));
    });
    if (content.current !== null) observer.observe(content.current);
    return () => observer.disconnect();
  }, [heightPx]);
  // Uses its natural height until measured, so that scroll restoration works.
  return (
    <div {...(heightPx > 0 && { class: "stable-height", style: { height: `${heightPx}px` } })}>
      <div ref={content}>{children}</div>
    </div>
  );
}
