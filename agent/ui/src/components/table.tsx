// A sortable table that renders only the rows in view.
import { Virtualizer, elementScroll, observeElementOffset, observeElementRect } from "@tanstack/virtual-core";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { NONE } from "../format";
import { setParams, useParams } from "../router";
import { phone, useStore } from "../store";
import { NoMatches } from "./layout";
import { usePaging } from "./paging";

export interface Column<Row> {
  title: string;
  /** The sort key, and the content if there is no `cell`. */
  value?: (row: Row) => string | number;
  cell?: (row: Row) => ComponentChildren;
  width?: number;
  right?: boolean;
  /** Joins the title line of a stacked row, which otherwise ends with the first column without a width. */
  inTitle?: boolean;
}

interface Props<Row> {
  label: string;
  rows: Row[];
  columns: Column<Row>[];
  rowKey?: (row: Row) => string;
  empty?: ComponentChildren;
}

const ROW_HEIGHT = 32;
const collator = new Intl.Collator("en", { numeric: true });

function useVisibleRows(count: number) {
  const scroller = useRef<HTMLDivElement>(null);
  const [, redraw] = useState({});
  const [list] = useState(
    () =>
      new Virtualizer<HTMLDivElement, Element>({
        count,
        overscan: 10,
        initialRect: { width: innerWidth, height: innerHeight },
        estimateSize: () => ROW_HEIGHT,
        getScrollElement: () => scroller.current,
        scrollToFn: elementScroll,
        observeElementRect,
        observeElementOffset,
        onChange: () => redraw({}),
      }),
  );
  list.setOptions({ ...list.options, count });
  useLayoutEffect(() => list._didMount(), [list]);
  useLayoutEffect(() => list._willUpdate());
  const items = list.getVirtualItems();
  const start = items[0]?.index ?? 0;
  return { scroller, start, end: start + items.length };
}

function sortRows<Row>(rows: Row[], columns: Column<Row>[], order: string): Row[] {
  const value = columns.find((column) => column.title === order.replace(/^-/, ""))?.value;
  if (!value) return rows;
  const sign = order.startsWith("-") ? -1 : 1;
  return rows.toSorted((left, right) => {
    const [a, b] = [value(left), value(right)];
    return sign * (typeof a === "number" ? a - Number(b) : collator.compare(a, String(b)));
  });
}

const Spacer = ({ rows }: { rows: number }) =>
  rows > 0 ? <tr aria-hidden="true" style={{ height: `${rows * ROW_HEIGHT}px` }} /> : null;

function Rows<Row>({ label, rows, columns, rowKey }: Props<Row>) {
  const param = `sort-${label.toLowerCase().replaceAll(" ", "-")}`;
  const order = useParams()[param] ?? "";
  const { scroller, start: first, end } = useVisibleRows(rows.length);
  const stacked = useStore(phone);
  const sorted = sortRows(rows, columns, order);
  // Stacked rows vary in height, so they are paged instead of virtualized.
  const [page, more] = usePaging(sorted);
  const start = stacked ? 0 : first;
  const titleEnd = columns.findIndex((column) => !column.width);

  function heading({ title, value, width, right }: Column<Row>) {
    const cycle = right ? [`-${title}`, title] : [title, `-${title}`];
    return (
      <th
        key={title}
        class={right ? "right" : ""}
        style={{ width: width && !stacked ? `calc(${width}px * var(--stretch, 1))` : undefined }}
        aria-sort={order === title ? "ascending" : order === `-${title}` ? "descending" : undefined}
      >
        {value ? (
          <button type="button" onClick={() => setParams({ [param]: cycle[cycle.indexOf(order) + 1] })}>
            {title}
          </button>
        ) : (
          title
        )}
      </th>
    );
  }

  return (
    <div
      class={`table ${stacked ? "stacked" : ""}`}
      ref={scroller}
      tabIndex={0}
      role="group"
      aria-label={label}
    >
      <table
        aria-rowcount={rows.length + 1}
        style={{
          minWidth: stacked
            ? undefined
            : `${columns.reduce((sum, column) => sum + (column.width ?? 90), 0)}px`,
        }}
      >
        <thead>
          <tr>{columns.map(heading)}</tr>
        </thead>
        <tbody>
          <Spacer rows={start} />
          {(stacked ? page : sorted.slice(start, end)).map((row, i) => (
            <tr key={rowKey?.(row) ?? start + i} aria-rowindex={start + i + 2}>
              {columns.map(({ title, value, cell, right, inTitle }, n) => {
                const content = (cell ?? value)?.(row);
                if (stacked && content === NONE) return null;
                return (
                  <td
                    key={title}
                    class={right ? "right" : ""}
                    data-label={title}
                    data-title={n <= titleEnd || inTitle}
                    title={typeof content === "string" ? content : undefined}
                  >
                    {content}
                  </td>
                );
              })}
            </tr>
          ))}
          {!stacked && <Spacer rows={rows.length - end} />}
        </tbody>
      </table>
      {stacked && more}
    </div>
  );
}

export function Table<Row>(props: Props<Row>) {
  return props.rows.length ? <Rows {...props} /> : <>{props.empty || <NoMatches />}</>;
}

/** A right-aligned column that sorts by number. */
export function numeric<Row>(
  title: string,
  value: (row: Row) => number,
  format: (value: number) => string,
  width = 96,
): Column<Row> {
  return { title, value, cell: (row) => format(value(row)), width, right: true };
}
