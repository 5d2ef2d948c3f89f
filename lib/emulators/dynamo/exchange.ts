/**
 * The full record of a DynamoDB request and its outcome. `ringlet try` diagnoses mistakes
 * from it. Outside of that command, it has no writes and no key names.
 */
import type { DynamoError } from './errors.ts';
import type { Path } from './expressions/paths.ts';
import type { Changed, DecideItem } from './tables/table-items.ts';

/** A write of one item that the server has applied. */
export interface AppliedWrite extends Changed {
  readonly table: string;
  /** Computes what the same write would do to another version of the item. */
  readonly decide: DecideItem;
  /** The paths that the write changes. The list is empty if it replaces the whole item. */
  readonly paths: readonly Path[];
  /** For a delete, the attributes that its condition refers to. */
  readonly checked?: readonly string[] | undefined;
}

export interface Exchange {
  readonly request: object;
  /** The response, or `null` if the request failed. */
  readonly response: object | null;
  readonly error: DynamoError | null;
  /** The writes that were applied. A request whose response was lost has writes and an error. */
  readonly writes: readonly AppliedWrite[];
  /** The names of the key attributes of each table that the request accesses. */
  readonly keyNames: ReadonlyMap<string, readonly string[]>;
}
