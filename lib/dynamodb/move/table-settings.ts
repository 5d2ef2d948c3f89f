/**
 * Copies a table's settings, such as its stream, tags and TTL, from the source to the target.
 *
 * Invariant: every setting that the target ends up without is reported. Settings are read back
 * after they are applied, because some servers accept a setting but ignore it.
 */
import {
  type ApiCaller,
  type ApiClient,
  ApiError,
  isApiError,
  RetryBackoff,
} from './api-client.ts';
import type { Sides } from './comparison.ts';
import type { TableDescription } from './table-definition.ts';

/**
 * How long to wait for a table to become active. DynamoDB can take several minutes for a large
 * change.
 */
const READY_MS_MAX = 900_000;

/** A setting of the source table that is to be applied to the target. */
interface Setting {
  /** The setting's description for the report. */
  readonly what: string;
  isApplied(): Promise<boolean>;
  /** Applies the setting to the target. The request may be sent twice if a response is lost. */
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
 * Copies all settings except keys and indexes, and returns descriptions of those that the target
 * did not get.
 *
 * Call it after the items are copied and compared. An earlier TTL could expire items before the
 * source does, and an earlier stream would report every copied item as new.
 */
export async function copySettings(clients: Sides<ApiClient>, name: string): Promise<string[]> {
  const source = await findTable(clients.from, name);
  // The source table has been deleted, so there are no settings to copy.
  if (source === null) return [];
  const notCopied: string[] = [];
  const target = await untilActive(clients.to, name);
  if (source.SSEDescription?.SSEType === 'KMS' && target.SSEDescription?.SSEType !== 'KMS') {
    notCopied.push('KMS encryption (set it up with a key from the target account and region)');
  }
  for (const setting of updatesOf(source, clients.to)) notCopied.push(...(await copy(setting)));
  notCopied.push(...(await copyTags(clients, source)));
  notCopied.push(...(await copyBackups(clients, name)));
  notCopied.push(...(await copyTimeToLive(clients, name)));
  // Deletion protection is copied last, so that the target table can still be deleted and recreated
  // if copying another setting fails.
  const protection = protectionOf(source, clients.to);
  if (protection !== null) notCopied.push(...(await copy(protection)));
  return notCopied;
}

async function copy({ what, isApplied, apply }: Setting): Promise<string[]> {
  if (await isApplied()) return [];
  let reason = 'the target accepted the setting but did not apply it';
  try {
    await apply();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    reason = error.message;
  }
  return (await isApplied()) ? [] : [`${what} (${reason})`];
}

/**
 * Returns the settings that UpdateTable applies, except for deletion protection
 * ({@link protectionOf}).
 */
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
  /** True if a table's description already includes this change. */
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
    // A table accepts only one update at a time, so the check waits until the table is active.
    isApplied: async () => isIn(await untilActive(to, TableName)),
    apply: () => to.request('UpdateTable', { TableName, ...update }),
  };
}

async function copyTags({ from, to }: Sides<ApiClient>, source: TableDescription) {
  const { TableName: name, TableArn: arn } = source;
  if (arn === undefined) return [];
  const target = await findTable(to, name);
  const wanted = await readSetting('tags', () => listTags(from, arn));
  if (!('response' in wanted)) return wanted.notCopied;
  const present = new Map<string, string>();
  if (wanted.response.length > 0 && target?.TableArn !== undefined) {
    const found = await readSetting('tags', () => listTags(to, target.TableArn!));
    for (const { Key, Value } of 'response' in found ? found.response : []) present.set(Key, Value);
  }
  const missing = wanted.response.filter(({ Key, Value }) => present.get(Key) !== Value);
  // Only AWS itself can set tags with the prefix `aws:`.
  const [own, others] = [true, false].map((isOwn) =>
    missing.filter(({ Key }) => Key.startsWith('aws:') === isOwn),
  );
  const notCopied = own!.map(({ Key }) => `the tag ${Key} (only AWS can set it)`);
  if (others!.length === 0) return notCopied;
  try {
    // Tags are not read back, because DynamoDB may list the old tags for several seconds.
    await to.request('TagResource', { ResourceArn: target?.TableArn ?? arn, Tags: others });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    notCopied.push(`the tags ${others!.map(({ Key }) => Key).join(', ')} (${error.message})`);
  }
  return notCopied;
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
  const wanted = await readSetting('backup settings', () => find(from));
  if (!('response' in wanted)) return wanted.notCopied;
  if (!wanted.response) return [];
  return copy({
    what: 'point-in-time recovery',
    isApplied: async () => {
      const found = await readSetting('backup settings', () => find(to));
      return 'response' in found && found.response;
    },
    apply: () =>
      to.request('UpdateContinuousBackups', {
        TableName,
        PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true },
      }),
  });
}

async function copyTimeToLive({ from, to }: Sides<ApiClient>, TableName: string) {
  const wanted = await readSetting('TTL settings', () => expiryAttribute(from, TableName));
  if (!('response' in wanted)) return wanted.notCopied;
  const attribute = wanted.response;
  const findPresent = async () => {
    const found = await readSetting('TTL settings', () => expiryAttribute(to, TableName));
    return 'response' in found ? found.response : null;
  };
  const present = await findPresent();
  if (attribute === present) return [];
  // If the target already uses another TTL attribute, the difference is reported but not corrected.
  // DynamoDB does not allow changing the attribute immediately, and a wrong attribute deletes
  // items.
  if (present !== null) {
    const own = attribute === null ? 'has no TTL' : `uses the attribute ${attribute}`;
    return [
      `the TTL setting (the source ${own}, but the target uses the attribute ${present}; disable TTL on the target)`,
    ];
  }
  return copy({
    what: `TTL on the attribute ${attribute}`,
    isApplied: async () => (await findPresent()) === attribute,
    apply: () =>
      to.request('UpdateTimeToLive', {
        TableName,
        TimeToLiveSpecification: { Enabled: true, AttributeName: attribute },
      }),
  });
}

/** Returns the name of a table's TTL attribute, or `null` if TTL is disabled. */
export async function expiryAttribute(
  client: ApiClient,
  TableName: string,
): Promise<string | null> {
  const { TimeToLiveDescription: found } = await client.request<{
    readonly TimeToLiveDescription?: TimeToLive;
  }>('DescribeTimeToLive', { TableName });
  return found?.TimeToLiveStatus?.startsWith('ENABL') ? (found.AttributeName ?? null) : null;
}

/**
 * Reads a setting, or describes why it could not be read. A server that does not implement the
 * operation is assumed not to have the setting.
 */
async function readSetting<T>(
  what: string,
  request: () => Promise<T>,
): Promise<{ readonly response: T } | { readonly notCopied: string[] }> {
  try {
    return { response: await request() };
  } catch (error) {
    if (isApiError(error, 'UnknownOperationException')) return { notCopied: [] };
    if (!(error instanceof ApiError)) throw error;
    return { notCopied: [`${what}, which could not be read from the source (${error.message})`] };
  }
}

/** Returns a table's description, or `null` if the table does not exist. */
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
 * Waits until a table is active, and returns its description.
 *
 * @throws {ApiError} If the table is still not active after 15 minutes.
 */
export async function untilActive(client: ApiClient, name: string): Promise<TableDescription> {
  const endMs = performance.now() + READY_MS_MAX;
  const backoff = new RetryBackoff(client.signal);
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
    await backoff.wait();
  }
}
