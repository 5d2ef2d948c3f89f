/**
 * Repairs table definitions that AWS rejects but local emulators accept. Test suites that were
 * written against an emulator often contain them, and `ringlet try` must be able to run such suites.
 *
 * Invariant: a repair never changes the keys, the indexes or the items that a table returns.
 */
import { INCLUDED_COUNT_MAX, NON_KEY_COUNT_MAX } from './table-requests.ts';

type Fields = Record<string, unknown>;

/** A `CreateTable` request, and a sentence for each mistake that was repaired in it. */
export interface RepairedDefinition {
  readonly request: unknown;
  readonly problems: readonly string[];
  /** The complete `NonKeyAttributes` by index name, where the request has only a part of them. */
  readonly projections?: ReadonlyMap<string, readonly string[]>;
}

const INDEX_LISTS = ['GlobalSecondaryIndexes', 'LocalSecondaryIndexes'] as const;

/**
 * Returns a repaired copy of an unvalidated `CreateTable` request. Other mistakes are left for the
 * usual validation.
 */
export function repairDefinition(given: unknown): RepairedDefinition {
  if (!isFields(given)) return { request: given, problems: [] };
  const table = structuredClone(given);
  // This is no mistake, but dynalite ignores it, and a suite's cleanup may wait forever for the
  // table to be deleted.
  delete table.DeletionProtectionEnabled;
  const repairs = [repairIndexes, repairThroughput, repairAttributes, repairStream];
  const projections = new Map<string, readonly string[]>();
  const problems = new Set([
    ...repairs.flatMap((one) => [...one(table)]),
    ...repairProjections(table, projections),
  ]);
  return { request: table, problems: [...problems], projections };
}

/** Moves the lists of `NonKeyAttributes` to `projections`, where no limit applies to them. */
function* repairProjections(
  table: Fields,
  projections: Map<string, readonly string[]>,
): Iterable<string> {
  for (const index of INDEX_LISTS.flatMap((name) => listOf(table[name]))) {
    const { Projection: projection, IndexName: name } = index;
    if (!isFields(projection) || projection.ProjectionType !== 'INCLUDE') continue;
    const given = projection.NonKeyAttributes ?? [];
    if (typeof name !== 'string' || !Array.isArray(given)) continue;
    if (!given.every((one) => typeof one === 'string' && one !== '')) continue;
    const names = [...new Set<string>(given)];
    projections.set(name, names);
    projection.NonKeyAttributes = names.slice(0, 1);
    if (names.length === 0) {
      index.Projection = { ProjectionType: 'KEYS_ONLY' };
      yield `the index ${name} has no NonKeyAttributes although its ProjectionType is INCLUDE`;
    }
    if (names.length < given.length) yield `the index ${name} has duplicate NonKeyAttributes`;
    if (names.length > NON_KEY_COUNT_MAX) {
      yield `the index ${name} has ${names.length} NonKeyAttributes, but the limit is ${NON_KEY_COUNT_MAX}`;
    }
  }
  const count = [...projections.values()].flat().length;
  if (count > INCLUDED_COUNT_MAX) {
    yield `the indexes have ${count} NonKeyAttributes in total, but the limit is ${INCLUDED_COUNT_MAX}`;
  }
}

function* repairIndexes(table: Fields): Iterable<string> {
  for (const name of INDEX_LISTS) {
    const indexes = table[name];
    if (Array.isArray(indexes) && indexes.length === 0) {
      delete table[name];
      yield `${name} is an empty list`;
    }
    for (const { Projection: projection } of listOf(indexes)) {
      if (!isFields(projection) || projection.NonKeyAttributes == null) continue;
      if (projection.ProjectionType === 'INCLUDE') continue;
      delete projection.NonKeyAttributes;
      yield 'an index has NonKeyAttributes although its ProjectionType is not INCLUDE';
    }
  }
}

function* repairThroughput(table: Fields): Iterable<string> {
  const indexes = listOf(table.GlobalSecondaryIndexes);
  if (table.BillingMode === 'PAY_PER_REQUEST') {
    for (const owner of [table, ...indexes]) {
      if (owner.ProvisionedThroughput == null) continue;
      delete owner.ProvisionedThroughput;
      yield 'ProvisionedThroughput is set although BillingMode is PAY_PER_REQUEST';
    }
  } else if (table.ProvisionedThroughput != null) {
    for (const index of indexes) {
      if (index.ProvisionedThroughput != null) continue;
      index.ProvisionedThroughput = table.ProvisionedThroughput;
      yield 'a global index of a provisioned table has no ProvisionedThroughput';
    }
  }
}

function* repairAttributes(table: Fields): Iterable<string> {
  const owners = [table, ...INDEX_LISTS.flatMap((name) => listOf(table[name]))];
  const used = new Set(owners.flatMap((one) => listOf(one.KeySchema).map(attributeNameOf)));
  const defined = listOf(table.AttributeDefinitions);
  const kept = defined.filter((one) => used.has(attributeNameOf(one)));
  if (kept.length === defined.length || kept.length === 0) return;
  table.AttributeDefinitions = kept;
  const unused = defined.filter((one) => !kept.includes(one)).map(attributeNameOf);
  yield `AttributeDefinitions lists attributes that no key uses (${unused.join(', ')})`;
}

function* repairStream(table: Fields): Iterable<string> {
  const { StreamSpecification: stream } = table;
  if (!isFields(stream) || stream.StreamViewType == null || stream.StreamEnabled === true) return;
  const isDisabled = stream.StreamEnabled === false;
  if (isDisabled) delete table.StreamSpecification;
  else stream.StreamEnabled = true;
  yield `StreamViewType is set although StreamEnabled is ${isDisabled ? 'false' : 'missing'}`;
}

function attributeNameOf({ AttributeName: name }: Fields): unknown {
  return name;
}

function isFields(given: unknown): given is Fields {
  return typeof given === 'object' && given !== null && !Array.isArray(given);
}

function listOf(given: unknown): Fields[] {
  return Array.isArray(given) ? given.filter(isFields) : [];
}
