// The points and bars that a view has. The kernel sends only which to remove and which to add.

interface Mark {
  series: number;
  x: number;
  y: number;
  width: number;
}

export interface Columns {
  x: number[];
  y: number[];
  width: number[];
  /** The size of a dot where a line has only one point, and otherwise 0. */
  size: number[];
  label: string[];
  text: string[];
}

const DOT = 5;

export class Marks {
  private readonly marks = new Map<number, Mark>();
  private readonly changed = new Set<number>();

  /** Remove marks by their ids, and add those of five numbers each: id, series, x, y and width. */
  apply(removed: Float64Array, added: Float64Array): void {
    for (const id of removed) {
      const mark = this.marks.get(id);
      if (mark) this.changed.add(mark.series);
      this.marks.delete(id);
    }
    for (let at = 0; at < added.length; at += 5) {
      const [id, series, x, y, width] = added.subarray(at, at + 5);
      this.marks.set(id, { series, x, y, width });
      this.changed.add(series);
    }
  }

  clear(): void {
    for (const mark of this.marks.values()) this.changed.add(mark.series);
    this.marks.clear();
  }

  /** Return the series that have changed since the last call. */
  takeChanged(): Set<number> {
    const changed = new Set(this.changed);
    this.changed.clear();
    return changed;
  }

  /** Return one series from left to right, with what hover says of each mark. */
  columns(series: number, kind: string | null, labels: string[]): Columns {
    const own = [...this.marks.values()].filter((mark) => mark.series === series).sort((a, b) => a.x - b.x);
    const has = (place: number) => place >= 0 && place < own.length && !Number.isNaN(own[place].y);
    const isAlone = (place: number) => has(place) && !has(place - 1) && !has(place + 1);
    const label = ({ x, width }: Mark) =>
      kind === "hist"
        ? `${written(x - width / 2)} to ${written(x + width / 2)}`
        : (labels[Math.round(x)] ?? written(x));
    return {
      x: own.map((mark) => mark.x),
      y: own.map((mark) => mark.y),
      width: own.map((mark) => mark.width),
      size: own.map((_, place) => (isAlone(place) ? DOT : 0)),
      label: own.map(label),
      text: own.map((mark) => written(mark.y)),
    };
  }
}

const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 2, useGrouping: "min2" as never });

export function written(value: number): string {
  if (Number.isNaN(value)) return "missing";
  const size = Math.abs(value);
  return size >= 1000 && size < 1e15 ? WHOLE.format(value) : String(Number(value.toPrecision(6)));
}

/** Return the numbers in a buffer of a message, which may begin at any byte. */
export function floats({ buffer, byteOffset, byteLength }: DataView): Float64Array {
  return new Float64Array(buffer.slice(byteOffset, byteOffset + byteLength));
}
