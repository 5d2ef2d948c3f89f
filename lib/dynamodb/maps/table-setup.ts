/**
 * Finds or creates a table, validates its key schema and TTL, and reads the settings that all of
 * its stores share.
 */

import {
  CreateTableCommand,
  DescribeTableCommand,
  type DescribeTableCommandOutput,
  DescribeTimeToLiveCommand,
  type DescribeTimeToLiveCommandOutput,
  GetItemCommand,
  type GetItemCommandOutput,
  PutItemCommand,
  ScanCommand,
  type ScanCommandOutput,
  type TableDescription,
  UpdateTimeToLiveCommand,
} from '@aws-sdk/client-dynamodb';
import { newCursorKey } from '../../../workers/system/cursor-key.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { problemOf, RingletError } from '../../core/errors.ts';
import { fitPartitions, isOwnItem } from './emptied-table.ts';
import { rejectionOf } from './table-errors.ts';
import { type Attributes, FORMAT_VERSION, SETTINGS_KEY, TIME_TO_LIVE } from './table-format.ts';
import type { Call, TableRequests } from './table-requests.ts';

/** The settings that the first store to open a table saves in it. */
export interface TableSettings {
  readonly partitions: number;
  readonly indexDelayMs: number;
}

interface StoredSettings extends TableSettings {
  /** The secret key of the table's cursors, or `null` if the table has an earlier format. */
  readonly cursorKey: string | null;
  /** True if the table was created with an earlier format than 6. */
  readonly isUpgraded: boolean;
}

/** The stored settings, and what is known about the server. */
export interface OpenedTable extends StoredSettings {
  /** False if the server's TTL must not be used, so that stores remove old records themselves. */
  readonly hasSafeTtl: boolean;
}

interface Setup {
  readonly requests: TableRequests;
  readonly nextCall: () => Call;
  readonly mayCreate: boolean;
}

/** The timeout for table creation, which normally takes DynamoDB a few seconds. */
const CREATION_MS_MAX = 120_000;

/** The number of items that are examined in a table without settings. */
const SAMPLE_COUNT = 100;

const KEYS = [
  { name: 'p', type: 'S', role: 'HASH' },
  { name: 's', type: 'B', role: 'RANGE' },
] as const;

const ownTableAdvice =
  'Use a dedicated table for Ringlet. To create one, pass a new table name and `create: true`.';

/**
 * Prepares a table for use and returns its settings.
 *
 * @param wanted The settings to store if the table has none yet.
 * @throws {RingletError} RINGLET_TABLE, RINGLET_FORMAT_NEWER
 */
export async function setUpTable(setup: Setup, wanted: TableSettings): Promise<OpenedTable> {
  const table = await findTable(setup);
  checkKeys(setup, table);
  const settings = (await readSettings(setup)) ?? (await claim(setup, wanted));
  const hasSafeTtl = !table.TableArn?.startsWith('arn:scylla:');
  await (hasSafeTtl ? checkTimeToLive(setup) : disableTimeToLive(setup));
  warnOfReplicas(setup, table);
  const cursorKey = settings.cursorKey ?? (await upgrade(setup, settings));
  return { ...settings, cursorKey, hasSafeTtl };
}

/**
 * Raises a table to the current format, which earlier releases reject, and returns its key. The result is `null` if
 * the write fails, because a client that may only read must still open the table.
 */
async function upgrade(setup: Setup, settings: StoredSettings): Promise<string | null> {
  const { requests, nextCall } = setup;
  const Item = settingsItemOf(settings, newCursorKey());
  const put = new PutItemCommand({
    TableName: requests.table,
    Item,
    ConditionExpression: '#format < :format',
    ExpressionAttributeNames: { '#format': 'format' },
    ExpressionAttributeValues: { ':format': Item.format! },
  });
  // Another process may have stored its key first, so the stored one is read in any case.
  await requests.write(put, nextCall()).catch(() => {});
  return readCursorKey(requests, nextCall());
}

export async function readCursorKey(requests: TableRequests, call: Call): Promise<string | null> {
  const settings = await readSettings({ requests, nextCall: () => call, mayCreate: false });
  return settings?.cursorKey ?? null;
}

function settingsItemOf(
  { partitions, indexDelayMs, isUpgraded }: TableSettings & Partial<StoredSettings>,
  cursorKey: string,
): Attributes {
  const numbers = Object.entries({ format: FORMAT_VERSION, partitions, indexDelayMs });
  const own = Object.fromEntries(numbers.map(([name, value]) => [name, { N: String(value) }]));
  if (isUpgraded === true) Object.assign(own, { isUpgraded: { BOOL: true } });
  return { ...SETTINGS_KEY, ...own, cursorKey: { S: cursorKey } };
}

async function findTable(setup: Setup): Promise<TableDescription> {
  const { requests, nextCall, mayCreate } = setup;
  const endMs = hostTime.nowMs + CREATION_MS_MAX;
  let isMade = false;
  for (let count = 0; hostTime.nowMs < endMs; count++) {
    try {
      const command = new DescribeTableCommand({ TableName: requests.table });
      const { Table } = await requests.read<DescribeTableCommandOutput>(command, nextCall());
      // A table that is being deleted still accepts requests, but would lose all that is written.
      if (Table?.TableStatus !== 'CREATING' && Table?.TableStatus !== 'DELETING') return Table!;
    } catch (error) {
      if (!mayCreate || rejectionOf(error, 'ResourceNotFoundException') === null) throw error;
      // A table that is given by ARN is never created. The new table would belong to the client's
      // account and region, which need not be those in the ARN.
      if (requests.table.startsWith('arn:')) throw error;
      if (!isMade) await create(setup, true);
      isMade = true;
    }
    await requests.pause(count, nextCall());
  }
  const problem = `openTable(): the table "${requests.table}" is still being created or deleted after ${CREATION_MS_MAX / 1000} s`;
  throw new RingletError('RINGLET_TIMEOUT', problem, {
    definite: true,
    advice: 'Wait until that has finished, then retry.',
  });
}

async function create(setup: Setup, hasStream: boolean): Promise<void> {
  const { requests, nextCall } = setup;
  const stream = { StreamEnabled: true, StreamViewType: 'NEW_AND_OLD_IMAGES' } as const;
  const command = new CreateTableCommand({
    TableName: requests.table,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: KEYS.map(({ name, type }) => ({
      AttributeName: name,
      AttributeType: type,
    })),
    KeySchema: KEYS.map(({ name, role }) => ({ AttributeName: name, KeyType: role })),
    StreamSpecification: hasStream ? stream : undefined,
  });
  try {
    await requests.write(command, nextCall());
  } catch (error) {
    // ScyllaDB rejects streams unless they are enabled in its configuration. Only watches need a
    // stream.
    if (hasStream && rejectionOf(error, 'ValidationException') !== null) await create(setup, false);
    // ResourceInUseException means that another process, or an attempt whose response was lost,
    // created the table.
    else if (rejectionOf(error, 'ResourceInUseException') === null) throw error;
  }
}

function checkKeys({ requests }: Setup, table: TableDescription): void {
  const { KeySchema = [], AttributeDefinitions = [] } = table;
  const typeOf = (name?: string) =>
    AttributeDefinitions.find(({ AttributeName }) => AttributeName === name)?.AttributeType;
  const found = KeySchema.map(({ AttributeName: name }) => `${name} (${typeOf(name)})`).join(
    ' and ',
  );
  const wanted = KEYS.map(({ name, type }) => `${name} (${type})`).join(' and ');
  if (found === wanted) return;
  const problem = `openTable(): the table "${requests.table}" has the key schema ${found}, but Ringlet requires ${wanted}`;
  throw new RingletError('RINGLET_TABLE', problem, { advice: ownTableAdvice });
}

async function readSettings({ requests, nextCall }: Setup): Promise<StoredSettings | null> {
  const input = { TableName: requests.table, Key: SETTINGS_KEY, ConsistentRead: true };
  const { Item } = await requests.read<GetItemCommandOutput>(new GetItemCommand(input), nextCall());
  if (Item?.format?.N === undefined) return null;
  if (Number(Item.format.N) > FORMAT_VERSION) {
    const problem = `openTable(): the table "${requests.table}" uses format version ${Item.format.N}, but this release of Ringlet supports only versions up to ${FORMAT_VERSION}`;
    const advice = 'Upgrade Ringlet to the release that wrote this table, or a later one.';
    throw new RingletError('RINGLET_FORMAT_NEWER', problem, { advice });
  }
  return {
    partitions: Number(Item.partitions?.N),
    indexDelayMs: Number(Item.indexDelayMs?.N),
    cursorKey: Item.cursorKey?.S ?? null,
    isUpgraded: Number(Item.format.N) < 6 || Item.isUpgraded?.BOOL === true,
  };
}

/**
 * Stores the settings of a table that has none. Other processes may do so concurrently. The table
 * must be empty, or contain only what stores have written since it was emptied.
 */
async function claim(setup: Setup, wanted: TableSettings): Promise<StoredSettings> {
  const { table: TableName } = setup.requests;
  const sample = await readSample(setup);
  const isOwn = sample.every(isOwnItem);
  if (isOwn && fitPartitions(sample, wanted.partitions)) await addSettings(setup, wanted);
  const settings = await readSettings(setup);
  if (settings !== null) return settings;
  if (isOwn) {
    const problem = `openTable(): the settings of the table "${TableName}" were deleted, and its items were not written with \`partitions: ${wanted.partitions}\``;
    const advice = 'Pass the value of `partitions` with which the table was first opened.';
    throw new RingletError('RINGLET_TABLE', problem, { advice });
  }
  const problem = `openTable(): the table "${TableName}" already contains items of another application`;
  throw new RingletError('RINGLET_TABLE', problem, { advice: ownTableAdvice });
}

/** Reads the first items of a table. A page can be short or empty although more items follow. */
async function readSample({ requests, nextCall }: Setup): Promise<Attributes[]> {
  const sample: Attributes[] = [];
  let after: Attributes | undefined;
  do {
    const scan = new ScanCommand({
      TableName: requests.table,
      Limit: SAMPLE_COUNT - sample.length,
      ConsistentRead: true,
      ExclusiveStartKey: after,
    });
    const page = await requests.read<ScanCommandOutput>(scan, nextCall());
    sample.push(...(page.Items ?? []));
    after = page.LastEvaluatedKey;
  } while (after !== undefined && sample.length < SAMPLE_COUNT);
  return sample;
}

/** Stores the settings unless the table already has some. */
async function addSettings(
  { requests, nextCall }: Setup,
  settings: TableSettings & Partial<StoredSettings>,
): Promise<void> {
  const Item = settingsItemOf(settings, settings.cursorKey ?? newCursorKey());
  const input = { TableName: requests.table, Item };
  const put = new PutItemCommand({ ...input, ConditionExpression: 'attribute_not_exists(p)' });
  await requests.write(put, nextCall()).catch((error: unknown) => {
    if (rejectionOf(error, 'ConditionalCheckFailedException') === null) throw error;
  });
}

/**
 * Stores the settings of an open store again after its table was emptied, and returns the key that
 * the table has now.
 *
 * @throws {RingletError} RINGLET_TABLE if the table has since been opened with other settings
 */
export async function restoreSettings(
  requests: TableRequests,
  own: StoredSettings,
  call: Call,
): Promise<string | null> {
  const setup = { requests, nextCall: () => call, mayCreate: false };
  await addSettings(setup, own);
  const stored = (await readSettings(setup)) ?? own;
  for (const name of ['partitions', 'indexDelayMs'] as const) {
    if (stored[name] === own[name]) continue;
    const problem = `${call.operation}(): the table "${requests.table}" was emptied and then opened with \`${name}: ${stored[name]}\`, but this store uses ${own[name]}`;
    const advice = 'Close this store, and open the table again.';
    throw new RingletError('RINGLET_TABLE', problem, { advice });
  }
  return stored.cursorKey;
}

/**
 * Checks that TTL is enabled on the table, and enables it or warns otherwise. Without TTL
 * everything works, but tombstones are never removed.
 */
async function checkTimeToLive({ requests, nextCall, mayCreate }: Setup): Promise<void> {
  const { table: TableName } = requests;
  let detail: string | undefined;
  try {
    const command = new DescribeTimeToLiveCommand({ TableName });
    const response = await requests.read<DescribeTimeToLiveCommandOutput>(command, nextCall());
    const { TimeToLiveStatus: status = '', AttributeName: name } =
      response.TimeToLiveDescription ?? {};
    if (status.startsWith('ENABL')) {
      if (name === TIME_TO_LIVE) return;
      const problem = `openTable(): the table "${TableName}" has TTL enabled on the attribute "${name}", but Ringlet requires "${TIME_TO_LIVE}"`;
      const advice = `Change the table's TTL attribute to "${TIME_TO_LIVE}".`;
      throw new RingletError('RINGLET_TABLE', problem, { advice });
    }
    if (mayCreate) {
      const TimeToLiveSpecification = { Enabled: true, AttributeName: TIME_TO_LIVE };
      const update = new UpdateTimeToLiveCommand({ TableName, TimeToLiveSpecification });
      await requests.write(update, nextCall());
      return;
    }
  } catch (error) {
    // The server does not support TTL, or TTL has just been enabled.
    if (rejectionOf(error, 'UnknownOperationException', 'ValidationException') !== null) return;
    // The check is advisory, and DynamoDB throttles it when many processes start at once.
    if (!isTransient(error) && rejectionOf(error, 'AccessDeniedException') === null) throw error;
    detail = problemOf(error);
  }
  process.emitWarning(
    `TTL could not be confirmed as enabled on the table "${TableName}", so deleted items may never be removed. Enable TTL on the attribute "${TIME_TO_LIVE}", or pass \`create: true\` to openTable().`,
    { code: 'RINGLET_TABLE', detail },
  );
}

/**
 * Ensures that TTL is disabled on ScyllaDB. Its TTL scan reads a page of items and then deletes the
 * expired ones without a condition, so it would erase an item that was rewritten in between.
 */
async function disableTimeToLive({ requests, nextCall, mayCreate }: Setup): Promise<void> {
  const { table: TableName } = requests;
  try {
    const command = new DescribeTimeToLiveCommand({ TableName });
    const response = await requests.read<DescribeTimeToLiveCommandOutput>(command, nextCall());
    const { TimeToLiveStatus: status = '', AttributeName } = response.TimeToLiveDescription ?? {};
    if (!status.startsWith('ENABL')) return;
    if (!mayCreate) {
      const problem = `openTable(): the table "${TableName}" has TTL enabled, but ScyllaDB's TTL can erase an item that was written again after it was deleted or had expired`;
      const advice = 'Disable TTL on the table, or pass `create: true` to let Ringlet disable it.';
      throw new RingletError('RINGLET_TABLE', problem, { advice });
    }
    const TimeToLiveSpecification = { Enabled: false, AttributeName };
    const update = new UpdateTimeToLiveCommand({ TableName, TimeToLiveSpecification });
    await requests.write(update, nextCall());
  } catch (error) {
    // The server has no TTL, or another process has just disabled it.
    if (rejectionOf(error, 'UnknownOperationException', 'ValidationException') === null)
      throw error;
  }
}

/**
 * Warns if the table is a global table, on which writes from two regions would lose updates. A
 * store cannot tell in which region other stores write, so it can only warn.
 */
function warnOfReplicas({ requests }: Setup, { Replicas = [] }: TableDescription): void {
  if (Replicas.length === 0) return;
  process.emitWarning(
    `The table "${requests.table}" is a global table. Conditional writes are checked only within a region, so writers in two regions lose updates and run jobs twice. Run all writers, workers and watches in one region.`,
    { code: 'RINGLET_GLOBAL_TABLE' },
  );
}
