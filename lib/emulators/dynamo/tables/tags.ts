/** Adds and removes the tags of a table, and enforces DynamoDB's limits on them. */
import { type DynamoError, validationError } from '../errors.ts';
import type { Tags as GivenTags } from '../requests/table-requests.ts';

type Tags = Readonly<Record<string, string>>;

const COUNT_MAX = 50;
const KEY_LENGTH_MAX = 128;
const VALUE_LENGTH_MAX = 256;
const ALLOWED = /^[\p{L}\p{N}\p{Z}+\-=._:/@]*$/u;
/** The prefix of the tag keys that are reserved for AWS. */
const RESERVED = 'aws:';

/**
 * Returns a table's existing tags merged with the given ones.
 * @throws {DynamoError} ValidationException
 */
export function withTags(before: Tags, given: GivenTags): Tags {
  const added = new Map<string, string>();
  for (const { Key: key, Value: value } of given) {
    checkKey(key);
    if (value === undefined || value.length > VALUE_LENGTH_MAX || !ALLOWED.test(value)) {
      throw validationError(`The Tag Value provided is invalid, Value: ${value ?? null}`);
    }
    if (key.startsWith(RESERVED)) {
      throw validationError(`Tag Key cannot be prefixed with ${RESERVED}, Key: ${key}`);
    }
    if (added.has(key)) {
      const problem = 'Duplicate Tag Keys provided as input: Duplicate Tag Key found';
      throw validationError(`${problem} ${key}`);
    }
    added.set(key, value);
  }
  const tags = { ...before, ...Object.fromEntries(added) };
  if (Object.keys(tags).length <= COUNT_MAX) return tags;
  throw tooMany();
}

/** @throws {DynamoError} ValidationException */
export function withoutTags(before: Tags, keys: readonly string[]): Tags {
  // Existing keys are not validated, because earlier releases accepted keys that are now invalid.
  for (const key of keys) if (!Object.hasOwn(before, key)) checkKey(key);
  if (keys.length > COUNT_MAX) throw tooMany();
  return Object.fromEntries(Object.entries(before).filter(([key]) => !keys.includes(key)));
}

function checkKey(key: string | undefined): asserts key is string {
  if (key !== undefined && key !== '' && key.length <= KEY_LENGTH_MAX && ALLOWED.test(key)) return;
  throw validationError(`The Tag Key provided is invalid, Key: ${key ?? null}`);
}

function tooMany(): DynamoError {
  return validationError('Number of Tags exceed the current limit for the provided ResourceArn');
}
