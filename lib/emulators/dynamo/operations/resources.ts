/**
 * The operations on tags and resource-based policies, which address a table or stream by its ARN.
 * Policies are stored for deployment tools that compare them, but are not enforced.
 */

import { createHash } from 'node:crypto';
import { checkJsonLimits } from '../../../core/base/json-limits.ts';
import { DynamoError, invalidParameter, validationError } from '../errors.ts';
import { NO_BODY } from '../json-text.ts';
import type { TaggedResource, TagResource, UntagResource } from '../requests/table-requests.ts';
import type {
  DeleteResourcePolicy,
  GetResourcePolicy,
  PutResourcePolicy,
} from '../requests/tool-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { ResourcePolicy, TableRecord } from '../tables/table-record.ts';
import { withoutTags, withTags } from '../tables/tags.ts';
import {
  arnOf,
  checkAccount,
  isArn,
  readStreamArn,
  readTableArn,
  streamArnOf,
  type TableName,
} from '../values/arns.ts';

/**
 * Validates a policy and assigns its revision. As in DynamoDB, equal documents have equal
 * revisions.
 * @throws {DynamoError} ValidationException
 */
export function newPolicy(text: string): ResourcePolicy {
  checkDocument(text);
  return { text, revision: createHash('sha256').update(text).digest('hex').slice(0, 32) };
}

interface Resource {
  readonly record: TableRecord;
  /** The resource's canonical ARN, regardless of the region in the request. */
  readonly arn: string;
}

/** @throws {DynamoError} ValidationException, AccessDeniedException, ResourceNotFoundException */
async function findResource(catalog: Catalog, given: string): Promise<Resource> {
  const stream = readStreamArn(given);
  const found = stream ?? readTableArn(given);
  if (found === null) throw invalidParameter(`Invalid resource arn provided: ${given}`);
  const record = await findByArn(catalog, found, given);
  const { name } = record;
  return { record, arn: stream === null ? arnOf(name) : streamArnOf(name, stream.label) };
}

/** @throws {DynamoError} AccessDeniedException, ResourceNotFoundException */
async function findByArn(catalog: Catalog, name: TableName, arn: string): Promise<TableRecord> {
  checkAccount(name.account);
  const table = await catalog.find(name.table);
  if (table !== undefined) return table.record;
  const problem = `Requested resource not found: ResourcArn: ${arn} not found`;
  throw new DynamoError('ResourceNotFoundException', problem);
}

function checkRevision(
  policy: ResourcePolicy | undefined,
  arn: string,
  expected: string | undefined,
): void {
  // The expected revision `NO_POLICY` requires that no policy exists yet.
  const none = expected === 'NO_POLICY';
  if (expected === undefined || (none ? policy === undefined : policy?.revision === expected)) {
    return;
  }
  throw notFound(arn);
}

function notFound(arn: string): DynamoError {
  const problem = `Resource-based policy not found for the provided ResourceArn: ${arn}`;
  return new DynamoError('PolicyNotFoundException', problem);
}

/**
 * Checks that a policy is a JSON object. Its content is not validated.
 * @throws {DynamoError} ValidationException
 */
function checkDocument(text: string): void {
  try {
    checkJsonLimits('The policy', text);
    const document: unknown = JSON.parse(text);
    if (typeof document === 'object' && document !== null && !Array.isArray(document)) return;
  } catch {
    // Invalid JSON gets the same error as other invalid documents.
  }
  throw validationError('Invalid policy document');
}

export async function putPolicy(
  catalog: Catalog,
  { ResourceArn: given, Policy: text, ExpectedRevisionId: expected }: PutResourcePolicy,
): Promise<object> {
  const { record, arn } = await findResource(catalog, given);
  const policy = newPolicy(text);
  await catalog.update(record.name, (present) => {
    checkRevision(present.policies?.[arn], given, expected);
    return { ...present, policies: { ...present.policies, [arn]: policy } };
  });
  return { RevisionId: policy.revision };
}

export async function getPolicy(
  catalog: Catalog,
  { ResourceArn: given }: GetResourcePolicy,
): Promise<object> {
  const { record, arn } = await findResource(catalog, given);
  const policy = record.policies?.[arn];
  if (policy === undefined) throw notFound(given);
  return { Policy: policy.text, RevisionId: policy.revision };
}

export async function deletePolicy(
  catalog: Catalog,
  { ResourceArn: given, ExpectedRevisionId: expected }: DeleteResourcePolicy,
): Promise<object> {
  const { record, arn } = await findResource(catalog, given);
  const old = record.policies?.[arn];
  await catalog.update(record.name, (present) => {
    checkRevision(present.policies?.[arn], given, expected);
    const { [arn]: _old, ...policies } = present.policies ?? {};
    return { ...present, policies };
  });
  return old === undefined ? {} : { RevisionId: old.revision };
}

/** @throws {DynamoError} ValidationException, AccessDeniedException, ResourceNotFoundException */
async function findTagged(catalog: Catalog, arn: string): Promise<TableRecord> {
  if (!isArn(arn)) throw invalidParameter(`ARNs must start with 'arn:': ${arn}`);
  const found = readTableArn(arn);
  if (found === null) {
    // Indexes have their own ARNs, but cannot be tagged.
    throw invalidParameter(
      arn.includes(':table/')
        ? `Invalid resource arn provided, only table or stream is accepted. Provided resource arn: ${arn}`
        : `Provided Arn is not a DynamoDB resource arn: ${arn}`,
    );
  }
  return findByArn(catalog, found, arn);
}

export async function tagResource(catalog: Catalog, request: TagResource): Promise<object> {
  const { name } = await findTagged(catalog, request.ResourceArn);
  await catalog.update(name, (record) => ({
    ...record,
    tags: withTags(record.tags, request.Tags),
  }));
  return NO_BODY;
}

export async function untagResource(
  catalog: Catalog,
  { ResourceArn: arn, TagKeys: keys }: UntagResource,
): Promise<object> {
  const { name } = await findTagged(catalog, arn);
  await catalog.update(name, (record) => ({ ...record, tags: withoutTags(record.tags, keys) }));
  return NO_BODY;
}

export async function listTags(
  catalog: Catalog,
  { ResourceArn: arn }: TaggedResource,
): Promise<object> {
  const { tags } = await findTagged(catalog, arn);
  return { Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })) };
}
