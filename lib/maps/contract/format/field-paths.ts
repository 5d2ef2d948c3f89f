/**
 * Evaluates the field paths of indexes. A path that reaches an array continues in each of its elements,
 * unless its next name is a position or `length`.
 *
 * Invariant: paths that lead through the same array are evaluated on the same element. An index on
 * `lines.sku` and `lines.count` therefore never pairs the SKU of one line with the count of another.
 */
import { show } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';

/** The result of a path that continues in the elements of an array. */
export class ArrayStep {
  readonly elements: readonly unknown[];
  readonly path: string;
  /** The offset of the part of the path that applies to the elements. */
  readonly start: number;

  constructor(elements: readonly unknown[], path: string, start: number) {
    this.elements = elements;
    this.path = path;
    this.start = start;
  }
}

/** The result of one path of an index, which may be an {@link ArrayStep}. */
export interface PathResult {
  readonly field: unknown;
}

const POSITION = /^\d+$/;
/** The names with which other databases select the elements of an array, such as `*`, `$` and `[]`. */
const WILDCARD = /^(?:\*|\$|\$?\[.*\])$/;

/** False if a path has the same result whether or not paths continue in the elements of arrays. */
export function mayCrossArray(path: string): boolean {
  const [, ...inner] = path.split('.');
  return path.includes('[') || inner.some((name) => name !== 'length' && !POSITION.test(name));
}

/**
 * Returns the own property at a path, `undefined` if there is none, or an {@link ArrayStep}.
 *
 * @throws {RingletError} RINGLET_VALUE_TYPE if the path is meant for elements that it cannot select.
 */
export function ownFieldAt(value: unknown, path: string, start = 0): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  const dot = path.indexOf('.', start);
  const name = dot < 0 ? path.slice(start) : path.slice(start, dot);
  if (!Object.hasOwn(value, name)) return missingFieldAt(value, path, start, name);
  const field = (value as Record<string, unknown>)[name];
  return dot < 0 ? field : ownFieldAt(field, path, dot + 1);
}

function missingFieldAt(
  value: object,
  path: string,
  start: number,
  name: string,
): ArrayStep | undefined {
  const isArray = Array.isArray(value);
  const hasBrackets =
    name.endsWith(']') &&
    Array.isArray((value as Record<string, unknown>)[name.slice(0, name.indexOf('['))]);
  if (hasBrackets || (isArray && WILDCARD.test(name))) {
    const advice =
      "Write a path such as 'lines.sku' for all elements, or 'lines.0.sku' for the first one.";
    throw pathError(path, 'a path has no brackets or wildcards', advice);
  }
  if (isArray && start > 0)
    return POSITION.test(name) ? undefined : new ArrayStep(value, path, start);
  if (!isArray && !(value instanceof Set)) return undefined;
  if (![...value].some((element) => element && Object.hasOwn(element, name))) return undefined;
  if (!isArray) throw pathError(path, 'it leads through a Set', 'Store the elements in an array.');
  const advice = "Store the array in a field, such as `{ lines }`, and index 'lines.sku'.";
  throw pathError(path, 'the value itself is an array', advice);
}

function pathError(path: string, reason: string, advice: string): RingletError {
  const problem = `Cannot index the path ${show(path)}, because ${reason}`;
  return new RingletError('RINGLET_VALUE_TYPE', problem, { advice });
}

/** Groups the results that continue in the same array. Every other result forms a group of its own. */
export function groupByArray<Result extends PathResult>(results: readonly Result[]): Result[][] {
  const arrayOf = ({ field }: Result, at: number) =>
    field instanceof ArrayStep ? field.path.slice(0, field.start) : at;
  return [...Map.groupBy(results, arrayOf).values()];
}

/** Yields the results of a group for each element of its array. In an empty array, all fields are missing. */
export function* inEachElement<Result extends PathResult>(
  group: readonly Result[],
): Generator<Result[], void, void> {
  const { elements } = group[0]!.field as ArrayStep;
  for (const element of elements.length === 0 ? [undefined] : elements) {
    yield group.map((result) => {
      const { path, start } = result.field as ArrayStep;
      return { ...result, field: ownFieldAt(element, path, start) };
    });
  }
}
