/** Finds the members of the API records through which an application passes code to Ringlet. */
import ts from 'typescript';
import { readText } from '../project/project-files.ts';
import { entryPoints } from './entry-points.ts';

/**
 * Returns the functions that take a function, iterable or codec, and the interface properties that
 * hold one. Members have names such as `ClusterMap.update`.
 */
export function publicCallbacks(): string[] {
  const statements = entryPoints.flatMap(({ record }) => {
    const blocks = readText(record).match(/(?<=```ts\n)[\s\S]*?(?=```)/g)!;
    return [
      ...ts.createSourceFile('api.ts', blocks.join(''), ts.ScriptTarget.Latest, true).statements,
    ];
  });
  const codeTypes = new Set(['Iterable', 'AsyncIterable', 'Codec']);
  const hasCode = (node: ts.Node): boolean =>
    ts.isFunctionTypeNode(node) ||
    (ts.isTypeReferenceNode(node) && codeTypes.has(node.typeName.getText())) ||
    ts.forEachChild(node, hasCode) === true;
  for (const alias of statements.filter(ts.isTypeAliasDeclaration)) {
    if (hasCode(alias.type)) codeTypes.add(alias.name.text);
  }
  const takesCode = (node: ts.Node): boolean =>
    ts.isFunctionLike(node)
      ? node.parameters.some(hasCode)
      : ts.isPropertySignature(node) && hasCode(node);
  const names = statements.flatMap((statement) => {
    if (ts.isFunctionDeclaration(statement))
      return takesCode(statement) ? statement.name!.text : [];
    if (!ts.isClassDeclaration(statement) && !ts.isInterfaceDeclaration(statement)) return [];
    return [...statement.members]
      .filter(takesCode)
      .map(({ name }) => `${statement.name!.text}.${name?.getText() ?? 'constructor'}`);
  });
  return [...new Set(names)].sort();
}
