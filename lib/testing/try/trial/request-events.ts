/** Describes requests and their outcomes for the timelines of bug reports. */
import { shorten } from '../../../core/base/check.ts';
import type { AppliedWrite, Exchange } from '../../../emulators/dynamo/exchange.ts';
import { JsonText } from '../../../emulators/dynamo/json-text.ts';
import {
  type AttributeValue,
  attributeOf,
  contentOf,
  type Item,
} from '../../../emulators/dynamo/values/attribute-value.ts';
import { equalValues } from '../../../emulators/dynamo/values/compare.ts';
import type { FaultName } from '../../../emulators/fault-options.ts';

/** One request and its outcome. */
export interface RequestEvent {
  /** The operation and the table, such as `GetItem carts`. It is empty for a simulated writer. */
  readonly request: string;
  /** The request's target, such as its table and key. */
  readonly about: string;
  readonly place: string;
  readonly test: string;
  readonly isByTest: boolean;
  /** True if the request is an automatic retry by the client. */
  readonly isAgain: boolean;
  readonly faults: readonly FaultName[];
  /** The result of the request: `ok`, or the name of an error. */
  readonly outcome: string;
  /** A summary of the response or of the changed attributes, such as `visits: 1 → 2`. */
  readonly detail: string;
}

/** The members of DynamoDB's responses that `ringlet try` looks at. */
export interface Response {
  readonly Item?: Item;
  readonly Items?: readonly Item[];
  readonly Count?: number;
  readonly LastEvaluatedKey?: Item;
  readonly Attributes?: Item;
  readonly Responses?: Readonly<Record<string, readonly Item[]>> | readonly { Item?: Item }[];
  readonly UnprocessedItems?: Readonly<Record<string, readonly object[]>>;
  readonly UnprocessedKeys?: Readonly<Record<string, { readonly Keys: readonly Item[] }>>;
}

export function responseOf({ response }: Exchange): Response {
  return response instanceof JsonText ? JSON.parse(response.text || '{}') : (response ?? {});
}

/** A target is truncated to this length, because a batch request names all of its items. */
const ABOUT_LENGTH_MAX = 200;
const CHANGE_COUNT_MAX = 3;

/** Rewrites the typed values in a request's target, such as `{"id":{"S":"a"}}`, as plain JSON. */
export function readable(about: string): string {
  const plain = about
    .slice(0, 4 * ABOUT_LENGTH_MAX)
    .replace(/\{"S":("(?:[^"\\]|\\.)*")\}|\{"N":"([^"]*)"\}/g, '$1$2');
  return shorten(plain, ABOUT_LENGTH_MAX);
}

export function describeValue(value: AttributeValue | undefined): string {
  return value === undefined ? 'missing' : shorten(JSON.stringify(plainOf(value)), 40);
}

function plainOf(value: AttributeValue): unknown {
  if ('N' in value) return Number(value.N);
  if ('NULL' in value) return null;
  if ('L' in value) return value.L.map(plainOf);
  if (!('M' in value)) return contentOf(value);
  return Object.fromEntries(Object.entries(value.M).map(([name, one]) => [name, plainOf(one)]));
}

/** Like {@link equalValues}, for attributes that may be missing. */
export function isSameValue(a: AttributeValue | undefined, b: AttributeValue | undefined): boolean {
  return a === undefined || b === undefined ? a === b : equalValues(a, b);
}

/** Returns the names of the attributes that a write has changed. */
export function changedAttributes({ before = {}, after = {} }: AppliedWrite): string[] {
  const names = new Set([...Object.keys(before), ...Object.keys(after)]);
  return [...names].filter(
    (name) => !isSameValue(attributeOf(before, name), attributeOf(after, name)),
  );
}

/** Returns the facts of an exchange that an application may act on. */
export function describeExchange(operation: string, exchange: Exchange): string {
  const { request, error, writes } = exchange;
  const reasons = error?.members.CancellationReasons as readonly { Code: string }[] | undefined;
  if (reasons !== undefined) return `reasons: ${reasons.map(({ Code }) => Code).join(', ')}`;
  const changes = writes.length === 1 ? [describeWrite(writes[0]!)] : [];
  if (error !== null) return changes.join('');
  const response = responseOf(exchange);
  const { Count: count, LastEvaluatedKey: last, UnprocessedItems, UnprocessedKeys } = response;
  const { ReturnValues: returned = 'NONE' } = request as { ReturnValues?: string };
  const unprocessedCount =
    Object.values(UnprocessedItems ?? {}).flat().length +
    Object.values(UnprocessedKeys ?? {}).flatMap(({ Keys }) => Keys).length;
  return [
    ...changes,
    operation === 'GetItem' && (response.Item === undefined ? 'no Item' : 'Item found'),
    count !== undefined && `Count: ${count}`,
    last !== undefined && `LastEvaluatedKey: ${readable(JSON.stringify(last))}`,
    unprocessedCount > 0 && `${unprocessedCount} unprocessed`,
    returned !== 'NONE' && response.Attributes === undefined && 'no Attributes in the response',
  ]
    .filter(Boolean)
    .join('; ');
}

function describeWrite(write: AppliedWrite): string {
  const { before, after, paths } = write;
  if (after === undefined) return before === undefined ? 'no such item' : 'item deleted';
  if (before === undefined && paths.length === 0) return 'item created';
  const names = before === undefined ? paths.map(([name]) => name) : changedAttributes(write);
  const changes = names.slice(0, CHANGE_COUNT_MAX).map((name) => {
    const [old, next] = [before ?? {}, after].map((item) => describeValue(attributeOf(item, name)));
    return `${shorten(name)}: ${old} → ${next}`;
  });
  return changes.join(', ') || 'item unchanged';
}
