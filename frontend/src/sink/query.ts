// What a view asks the kernel for, and what it gets back. The kernel sorts, because only it has all rows.

import type { Trouble } from "./trouble.js";

export interface Query {
  sort: string | null;
  descending: boolean;
  bars: string | null;
  rows: number;
  start: number;
}

export interface Column {
  name: string;
  numbers: boolean;
}

export interface Row {
  id: string;
  place: number;
  cells: string[];
  exact: (string | null)[];
  bar: [begin: number, length: number] | null;
}

export interface Page {
  columns: Column[];
  rows: Row[];
  total: number;
  note: string;
}

export interface Answer {
  view?: string;
  page?: Page;
  query?: Query;
  ended?: boolean;
  released?: boolean;
  /** Says to all views of an ended run that another run continues it. */
  stale?: boolean;
  problem?: string;
  trouble?: Trouble;
  /** Seconds until the next answer, if the table is so large that they are many. */
  rest?: number;
}

// Return the query after a click on a heading; null is the node's own order. Numbers begin with the greatest.
export function sortedBy(query: Query, column: Column | null): Query {
  const sort = column?.name ?? null;
  return { ...query, sort, start: 0, descending: sort === query.sort ? !query.descending : Boolean(column?.numbers) };
}

export function turned(query: Query, pages: number, total: number): Query {
  const last = Math.max(0, Math.ceil(total / query.rows) - 1) * query.rows;
  return { ...query, start: Math.min(last, Math.max(0, query.start + pages * query.rows)) };
}

export function extent(page: Page, query: Query): string {
  const [first, last, total] = [query.start + 1, query.start + page.rows.length, page.total].map((number) =>
    number.toLocaleString("en-US"),
  );
  if (!page.total) return "no rows";
  if (page.rows.length < page.total) return `${first}–${last} of ${total} rows`;
  return page.total === 1 ? "1 row" : `${total} rows`;
}
