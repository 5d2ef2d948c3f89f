/**
 * Gives a table on the target the settings that it has on the source: its stream, tags, time to live and so on.
 *
 * Invariant: whatever the target does not have in the end is named. So each setting is looked at again after the request for
 * it, because some servers take a setting and ignore it.
 */
import { type ApiCaller, type ApiClient, ApiError, isApiError, Pauses } from './api-client.ts';
import type { Sides } from './comparison.ts';
import type { TableDescription } from './table-definition.ts';

/** The service needs some minutes for a large change. */
const READY_MS_MAX = 900_000;

/** Something that a table has on the source. */
interface Setting {
  /** In words. */
  readonly what: string;
  isThere(): Promise<boolean>;
  /** May be sent twice, because an answer can be lost. */
  apply(): Promise<unknown>;
}

interface Tag {
  readonly Key: string;
  readonly Value: string;
}

interface TimeToLive {
  readonly TimeToLiveStatus?: string;
  readonly AttributeName?: string;
}

interface Backups {
  readonly PointInTimeRecoveryDescription?: { readonly PointInTimeRecoveryStatus?: string };
}

/**
 * Copies all settings but keys and indexes. The table must have its items: a target that expires them earlier than the source
 * would seem to lack them, and a stream that is there earlier would tell of each as if it were new.
 *
 * @returns what the target lacks, in words
 */
export async function copySettings(clients: Sides<ApiClient>, name: string): Promise<string[]> {
  const source = await findTable(clients.from, name);
  // Somebody has deleted it. There is nothing left to copy.
  if (source === null) return [];
  const lacks: string[] = [];
  const target = await untilActive(clients.to, name);
  if (source.SSEDescription?.SSEType === 'KMS' && target.SSEDescription?.SSEType !== 'KMS') {
    lacks.push('KMS encryption (set it up with a key from the target account and region)');
  }
  for (const setting of updatesOf(source, clients.to)) lacks.push(...(await copy(setting)));
  lacks.push(...(await copyTags(clients, source)));
  lacks.push(...(await copyBackups(clients, name)));
  lacks.push(...(await copyTimeToLive(clients, name)));
  // The last one: a protected table could not be replaced if one of the others failed.
  const protection = protectionOf(source, clients.to);
  if (protection !== null) lacks.push(...(await copy(protection)));
  return lacks;
}

async function copy({ what, isThere, apply }: Setting): Promise<string[]> {
  if (await isThere()) return [];
  let reason = 'the target accepted the setting but did not apply it';
  try {
    await apply();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    reason = error.message;
  }
  return (await isThere()) ? [] : [`${what} (${reason})`];
}

/** The settings that UpdateTable changes. Protection is not among it: see {@link protectionOf}. */
function updatesOf(source: TableDescription, to: ApiClient): Setting[] {
  const { StreamSpecification: stream, OnDemandThroughput: limits } = source;
  const view = stream?.StreamViewType;
  const tableClass = source.TableClassSummary?.TableClass ?? 'STANDARD';
  const { MaxReadRequestUnits: reads = -1, MaxWriteRequestUnits: writes = -1 } = limits ?? {};
  const changes: (Change | false | undefined)[] = [
    stream?.StreamEnabled && {
      what: `the stream with view type ${view}`,
      isIn: ({ StreamSpecification: found }) =>
        found?.StreamEnabled === true && found.StreamViewType === view,
      update: { StreamSpecification: { StreamEnabled: true, StreamViewType: view } },
    },
    tableClass !== 'STANDARD' && {
      what: `the table class ${tableClass}`,
      isIn: ({ TableClassSummary: found }) => found?.TableClass === tableClass,
      update: { TableClass: tableClass },
    },
    limits && {
      what: 'the on-demand throughput limits',
      isIn: ({ OnDemandThroughput: found }) =>
        (found?.MaxReadRequestUnits ?? -1) === reads &&
        (found?.MaxWriteRequestUnits ?? -1) === writes,
      update: { OnDemandThroughput: limits },
    },
  ];
  return changes.flatMap((change) => (change ? updateOf(source, to, change) : []));
}

function protectionOf(source: TableDescription, to: ApiClient): Setting | null {
  if (source.DeletionProtectionEnabled !== true) return null;
  return updateOf(source, to, {
    what: 'deletion protection',
    isIn: (table) => table.DeletionProtectionEnabled === true,
    update: { DeletionProtectionEnabled: true },
  });
}

interface Change {
  readonly what: string;
  /** Finds the change in a description. */
  readonly isIn: (table: TableDescription) => boolean;
  readonly update: object;
}

function updateOf(
  { TableName }: TableDescription,
  to: ApiClient,
  { what, isIn, update }: Change,
): Setting {
  return {
    what,
    // A table takes one change after the other.
    isThere: async () => isIn(await untilActive(to, TableName)),
    apply: () => to.request('UpdateTable', { TableName, ...update }),
  };
}

async function copyTags({ from, to }: Sides<ApiClient>, source: TableDescription) {
  const { TableName: name, TableArn: arn } = source;
  if (arn === undefined) return [];
  const target = await findTable(to, name);
  const wanted = await ask('tags', () => listTags(from, arn));
  if (!('answer' in wanted)) return wanted.lacks;
  const present = new Map<string, string>();
  if (wanted.answer.length > 0 && target?.TableArn !== undefined) {
    const found = await ask('tags', () => listTags(to, target.TableArn!));
    for (const { Key, Value } of 'answer' in found ? found.answer : []) present.set(Key, Value);
  }
  const missing = wanted.answer.filter(({ Key, Value }) => present.get(Key) !== Value);
  // Only the service itself sets these.
  const [own, others] = [true, false].map((isOwn) =>
    missing.filter(({ Key }) => Key.startsWith('aws:') === isOwn),
  );
  const lacks = own!.map(({ Key }) => `the tag ${Key} (only AWS can set it)`);
  if (others!.length === 0) return lacks;
  try {
    // The service may list the old tags for some seconds, so nobody looks again.
    await to.request('TagResource', { ResourceArn: target?.TableArn ?? arn, Tags: others });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    lacks.push(`the tags ${others!.map(({ Key }) => Key).join(', ')} (${error.message})`);
  }
  return lacks;
}

async function listTags(client: ApiClient, ResourceArn: string): Promise<Tag[]> {
  const tags: Tag[] = [];
  let NextToken: string | undefined;
  do {
    const page = await client.request<{
      readonly Tags?: readonly Tag[];
      readonly NextToken?: string;
    }>('ListTagsOfResource', { ResourceArn, NextToken });
    tags.push(...(page.Tags ?? []));
    NextToken = page.NextToken;
  } while (NextToken !== undefined);
  return tags;
}

async function copyBackups({ from, to }: Sides<ApiClient>, TableName: string) {
  const find = async (client: ApiClient) => {
    const { ContinuousBackupsDescription: found } = await client.request<{
      readonly ContinuousBackupsDescription?: Backups;
    }>('DescribeContinuousBackups', { TableName });
    return found?.PointInTimeRecoveryDescription?.PointInTimeRecoveryStatus === 'ENABLED';
  };
  const wanted = await ask('backup settings', () => find(from));
  if (!('answer' in wanted)) return wanted.lacks;
  if (!wanted.answer) return [];
  return copy({
    what: 'point-in-time recovery',
    isThere: async () => {
      const found = await ask('backup settings', () => find(to));
      return 'answer' in found && found.answer;
    },
    apply: () =>
      to.request('UpdateContinuousBackups', {
        TableName,
        PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true },
      }),
  });
}

async function copyTimeToLive({ from, to }: Sides<ApiClient>, TableName: string) {
  const wanted = await ask('TTL settings', () => expiryAttribute(from, TableName));
  if (!('answer' in wanted)) return wanted.lacks;
  const attribute = wanted.answer;
  const findPresent = async () => {
    const found = await ask('TTL settings', () => expiryAttribute(to, TableName));
    return 'answer' in found ? found.answer : null;
  };
  const present = await findPresent();
  if (attribute === present) return [];
  // The service lets nobody change the attribute at once, and a wrong one deletes items.
  if (present !== null) {
    const own = attribute === null ? 'has no TTL' : `uses the attribute ${attribute}`;
    return [
      `the TTL setting (the source ${own}, but the target uses the attribute ${present}; disable TTL on the target)`,
    ];
  }
  return copy({
    what: `TTL on the attribute ${attribute}`,
    isThere: async () => (await findPresent()) === attribute,
    apply: () =>
      to.request('UpdateTimeToLive', {
        TableName,
        TimeToLiveSpecification: { Enabled: true, AttributeName: attribute },
      }),
  });
}

/** Returns the attribute that says when an item expires, or `null` if none does. */
export async function expiryAttribute(
  client: ApiClient,
  TableName: string,
): Promise<string | null> {
  const { TimeToLiveDescription: found } = await client.request<{
    readonly TimeToLiveDescription?: TimeToLive;
  }>('DescribeTimeToLive', { TableName });
  return found?.TimeToLiveStatus?.startsWith('ENABL') ? (found.AttributeName ?? null) : null;
}

/** Asks for settings. A server that does not know the operation has no such settings. */
async function ask<T>(
  what: string,
  request: () => Promise<T>,
): Promise<{ readonly answer: T } | { readonly lacks: string[] }> {
  try {
    return { answer: await request() };
  } catch (error) {
    if (isApiError(error, 'UnknownOperationException')) return { lacks: [] };
    if (!(error instanceof ApiError)) throw error;
    return { lacks: [`${what}, which could not be read from the source (${error.message})`] };
  }
}

/** @returns `null` if there is no such table */
export async function findTable(client: ApiCaller, name: string): Promise<TableDescription | null> {
  try {
    const request = { TableName: name };
    return (await client.request<{ readonly Table: TableDescription }>('DescribeTable', request))
      .Table;
  } catch (error) {
    if (isApiError(error, 'ResourceNotFoundException')) return null;
    throw error;
  }
}

/**
 * Waits until a table can be used and changed.
 *
 * @throws {ApiError} after a quarter of an hour
 */
export async function untilActive(client: ApiClient, name: string): Promise<TableDescription> {
  const endMs = performance.now() + READY_MS_MAX;
  const pauses = new Pauses(client.signal);
  for (;;) {
    const table = await findTable(client, name);
    if (table?.TableStatus === 'ACTIVE') return table;
    if (performance.now() > endMs) {
      const status = table?.TableStatus ?? 'missing';
      throw new ApiError(
        'Table not active',
        `${name} is still ${status} at ${client.url} after ${READY_MS_MAX / 60_000} minutes`,
      );
    }
    await pauses.wait();
  }
}
