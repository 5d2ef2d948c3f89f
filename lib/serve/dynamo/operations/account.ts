/** Tags of tables, and what programs and tools ask about an account. */
import { DynamoError, invalidParameter } from '../errors.ts';
import { NO_BODY } from '../json-text.ts';
import type { TaggedResource, TagResource, UntagResource } from '../requests/table-requests.ts';
import { checkAccount, isArn, readTableArn } from '../tables/arns.ts';
import type { Catalogue } from '../tables/catalogue.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { withoutTags, withTags } from '../tables/tags.ts';

/** @throws {DynamoError} ValidationException, AccessDeniedException, ResourceNotFoundException */
async function findTagged(catalogue: Catalogue, arn: string): Promise<TableRecord> {
  if (!isArn(arn)) throw invalidParameter(`ARNs must start with 'arn:': ${arn}`);
  const found = readTableArn(arn);
  if (found === null) {
    // Indexes have ARNs of their own, but no tags.
    throw invalidParameter(
      arn.includes(':table/')
        ? `Invalid resource arn provided, only table or stream is accepted. Provided resource arn: ${arn}`
        : `Provided Arn is not a DynamoDB resource arn: ${arn}`,
    );
  }
  checkAccount(found.account);
  const record = (await catalogue.find(found.table))?.record;
  if (record !== undefined) return record;
  const problem = `Requested resource not found: ResourcArn: ${arn} not found`;
  throw new DynamoError('ResourceNotFoundException', problem);
}

export async function tagResource(catalogue: Catalogue, request: TagResource): Promise<object> {
  const { name } = await findTagged(catalogue, request.ResourceArn);
  await catalogue.update(name, (record) => ({
    ...record,
    tags: withTags(record.tags, request.Tags),
  }));
  return NO_BODY;
}

export async function untagResource(
  catalogue: Catalogue,
  { ResourceArn: arn, TagKeys: keys }: UntagResource,
): Promise<object> {
  const { name } = await findTagged(catalogue, arn);
  await catalogue.update(name, (record) => ({ ...record, tags: withoutTags(record.tags, keys) }));
  return NO_BODY;
}

export async function listTags(
  catalogue: Catalogue,
  { ResourceArn: arn }: TaggedResource,
): Promise<object> {
  const { tags } = await findTagged(catalogue, arn);
  return { Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })) };
}

/** The service's own limits. Nothing here enforces them. */
export async function describeLimits(): Promise<object> {
  return {
    AccountMaxReadCapacityUnits: 80_000,
    AccountMaxWriteCapacityUnits: 80_000,
    TableMaxReadCapacityUnits: 40_000,
    TableMaxWriteCapacityUnits: 40_000,
  };
}

/** The service gives its own address for a day. */
const CACHE_MINUTES = 1440;

/** Tells programs which address to use: the one that they have. */
export function describeEndpoints(address: string): object {
  return { Endpoints: [{ Address: address, CachePeriodInMinutes: CACHE_MINUTES }] };
}
