/** Builds and parses the Amazon Resource Names (ARNs) of tables, streams and encryption keys. */
import { DynamoError, validationError } from '../errors.ts';

const ACCOUNT = '000000000000';
const TABLE_NAME = '[a-zA-Z0-9_.-]{3,255}';

export function arnOf(table: string): string {
  return isArn(table) ? table : `arn:aws:dynamodb:ddblocal:${ACCOUNT}:table/${table}`;
}

export function streamArnOf(table: string, label: string): string {
  return `${arnOf(table)}/stream/${label}`;
}

/** Returns the ARN of a KMS key that is given as an ID, an alias or an ARN. */
export function keyArnOf(key: string): string {
  if (isArn(key)) return key;
  const resource = key.startsWith('alias/') ? key : `key/${key}`;
  return `arn:aws:kms:ddblocal:${ACCOUNT}:${resource}`;
}

/** True if the text is an ARN. Table names cannot contain colons, so this is unambiguous. */
export function isArn(text: string): boolean {
  return text.startsWith('arn:');
}

/**
 * Returns the table name for a name or an ARN. An ARN may have any region.
 * @throws {DynamoError} ValidationException if the ARN does not identify a table, or
 * AccessDeniedException if it belongs to another account
 */
export function tableNameOf(nameOrArn: string): string {
  if (!isArn(nameOrArn)) return nameOrArn;
  const found = readTableArn(nameOrArn);
  if (found === null) {
    throw validationError(
      `1 validation error detected: Value '${nameOrArn}' at 'tableName' failed to satisfy constraint: Valid ARN format is 'arn:<awsPartition>:<vendor>:<region>:<subscriber>:resourceType/resourceName', where Resource name must have length less than or equal to 255, Resource name must have length greater than or equal to 3, Resource name must satisfy regular expression pattern: [a-zA-Z0-9_.-]+`,
    );
  }
  checkAccount(found.account);
  return found.table;
}

/** @throws {DynamoError} AccessDeniedException */
export function checkAccount(account: string): void {
  if (account === ACCOUNT) return;
  throw new DynamoError(
    'AccessDeniedException',
    `Access is denied: Ringlet's tables belong to the account ${ACCOUNT}, but the ARN names the account ${account}`,
  );
}

const tableArn = new RegExp(
  `^arn:aws[a-z-]*:dynamodb:[a-z0-9-]+:(?<account>\\d{12}):table/(?<table>${TABLE_NAME})$`,
);

export interface TableName {
  readonly account: string;
  readonly table: string;
}

export interface StreamName extends TableName {
  readonly label: string;
}

/** Parses a table ARN. Returns `null` if it is invalid. */
export function readTableArn(arn: string): TableName | null {
  const groups = tableArn.exec(arn)?.groups;
  return groups === undefined ? null : { account: groups.account!, table: groups.table! };
}

/** Parses a stream ARN into its table and label. Returns `null` if it is invalid. */
export function readStreamArn(arn: string): StreamName | null {
  const [start, label, ...rest] = arn.split('/stream/');
  const found = readTableArn(start!);
  if (found === null || !label || label.includes('/') || rest.length > 0) return null;
  return { ...found, label };
}
