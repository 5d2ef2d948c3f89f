/** Names DynamoDB requests by the items that they access, for fault injection and its reports. */
import { canonicalText } from './operations/digests.ts';
import type { Catalog } from './tables/catalog.ts';
import { tableNameOf } from './values/arns.ts';
import { namesOf } from './values/key-schema.ts';

/** A request, or one part of a batch or transaction, that addresses the items of one table. */
interface ItemPart {
  readonly TableName?: string;
  readonly IndexName?: string | undefined;
  readonly Key?: unknown;
  readonly Item?: unknown;
  readonly Keys?: readonly unknown[];
  readonly KeyConditionExpression?: unknown;
  readonly ExpressionAttributeNames?: unknown;
  readonly ExpressionAttributeValues?: unknown;
  readonly FilterExpression?: unknown;
  readonly ExclusiveStartKey?: unknown;
}

export type NamedRequest =
  | ItemPart
  | { readonly RequestItems: object }
  | { readonly TransactItems: readonly object[] }
  | { readonly Statement: string; readonly Parameters?: unknown }
  | { readonly TransactStatements: readonly object[] };

/**
 * Returns a readable name for what a request accesses, such as `carts {"user":{"S":"ann"}}`. Fault
 * injection uses one random sequence for requests with the same name. An item is identified by its
 * key, because its other attributes may differ between test runs.
 */
export async function nameOfRequest(catalog: Catalog, request: NamedRequest): Promise<string> {
  if ('Statement' in request) {
    const { Statement: statement, Parameters: parameters } = request;
    return parameters === undefined ? statement : `${statement} ${canonicalText(parameters)}`;
  }
  if ('TransactStatements' in request) return canonicalText(request.TransactStatements);
  const parts = partsOf(request);
  const names = await Promise.all(parts.map((part) => nameOfPart(catalog, part)));
  return names.join(', ');
}

function partsOf(request: Exclude<NamedRequest, { readonly Statement: string }>): ItemPart[] {
  if ('RequestItems' in request) {
    return Object.entries(request.RequestItems).flatMap(([TableName, part]) =>
      (Array.isArray(part) ? part.flatMap((one: object) => Object.values(one)) : [part]).map(
        (one) => ({
          ...(one as ItemPart),
          TableName,
        }),
      ),
    );
  }
  if ('TransactItems' in request) {
    return request.TransactItems.flatMap((part) => Object.values(part) as ItemPart[]);
  }
  return [request as ItemPart];
}

async function nameOfPart(catalog: Catalog, part: ItemPart): Promise<string> {
  const { TableName: table = '', IndexName: index, Key: key, Item: item, Keys: keys } = part;
  const name = tableNameOf(table);
  if (key !== undefined) return `${name} ${canonicalText(key)}`;
  if (keys !== undefined) return `${name} ${canonicalText(keys)}`;
  if (item !== undefined) {
    const { record } = await catalog.table(table);
    const found = namesOf(record.keys).map((one) => [one, (item as Record<string, unknown>)[one]]);
    return `${name} ${canonicalText(Object.fromEntries(found))}`;
  }
  const source = index === undefined ? name : `${name}/${index}`;
  const { KeyConditionExpression, FilterExpression, ExclusiveStartKey } = part;
  const { ExpressionAttributeNames, ExpressionAttributeValues } = part;
  const asked = [
    KeyConditionExpression,
    FilterExpression,
    ExpressionAttributeNames,
    ExpressionAttributeValues,
    ExclusiveStartKey,
  ].filter((one) => one !== undefined);
  return [source, ...asked.map((one) => (typeof one === 'string' ? one : canonicalText(one)))].join(
    ' ',
  );
}
