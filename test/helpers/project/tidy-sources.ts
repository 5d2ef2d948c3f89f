/**
 * Parses the project's source files into text, syntax trees and imports for the rules of
 * `test/tidy.test.ts`. Paths are relative to the project root and use forward slashes.
 */
import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { isThere, projectFolder, readText } from './project-files.ts';

/** One import or re-export, static or dynamic. */
interface Import {
  readonly specifier: string;
  /** The imported file, or `null` for a package or Node.js module. */
  readonly path: string | null;
  /**
   * True if the import is erased at run time: `import type`, `export type`, or `import('…')` in a
   * type.
   */
  readonly isTypeOnly: boolean;
  readonly line: number;
}

/** A comment and the line on which it starts. */
interface Comment {
  readonly text: string;
  readonly line: number;
}

export interface SourceFile {
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
  readonly imports: readonly Import[];
  /** All comments of the file, in source order. */
  readonly comments: readonly Comment[];
}

/** Reads and parses all TypeScript files of the project. */
export function readSources(): SourceFile[] {
  return ['lib', 'actors', 'workers', 'examples', 'bench', 'test']
    .flatMap((folder) => listFiles(folder))
    .filter((file) => file.endsWith('.ts'))
    .map((file) => parseSource(file, readText(file)));
}

/** Reads all text files of the project, except for build output and installed packages. */
export function readTexts(): { path: string; text: string }[] {
  const folders = ['.ci', 'docs', 'lib', 'actors', 'workers', 'examples', 'bench', 'test'];
  const own = fs.readdirSync(projectFolder).filter((name) => /\.(md|json|ts)$/.test(name));
  return [...own, ...folders.flatMap((folder) => listFiles(folder))].map((file) => ({
    path: file,
    text: readText(file),
  }));
}

function listFiles(folder: string): string[] {
  if (!isThere(folder)) return [];
  return fs
    .readdirSync(path.join(projectFolder, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(projectFolder, path.join(entry.parentPath, entry.name)))
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => !file.includes('/node_modules/') && !file.startsWith('.ci/results/'))
    .sort();
}

/** Parses source text as if it were the contents of `file`. */
export function parseSource(file: string, text: string): SourceFile {
  const tree = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  return {
    path: file,
    text,
    tree,
    imports: importsOf(file, tree),
    comments: commentsOf(tree, text),
  };
}

/** Calls `visit` for every node below `node`. */
export function walk(node: ts.Node, visit: (node: ts.Node) => void): void {
  ts.forEachChild(node, (child) => {
    visit(child);
    walk(child, visit);
  });
}

/** Returns the 1-based line number of a node. */
export function lineOf(node: ts.Node): number {
  const tree = node.getSourceFile();
  return tree.getLineAndCharacterOfPosition(node.getStart(tree)).line + 1;
}

function commentsOf(tree: ts.SourceFile, text: string): Comment[] {
  const ends = new Map<number, number>();
  const visit = (node: ts.Node): void => {
    const ranges = [
      ...(ts.getLeadingCommentRanges(text, node.pos) ?? []),
      ...(ts.getTrailingCommentRanges(text, node.pos) ?? []),
    ];
    for (const { pos, end } of ranges) ends.set(pos, end);
    // Listing a node's tokens is slow, so nodes that cannot contain a comment are skipped.
    if (!/\/[/*]/.test(text.slice(node.pos, node.end))) return;
    for (const child of node.getChildren(tree)) visit(child);
  };
  visit(tree);
  return [...ends].map(([pos, end]) => ({
    text: text.slice(pos, end),
    line: tree.getLineAndCharacterOfPosition(pos).line + 1,
  }));
}

function importsOf(file: string, tree: ts.SourceFile): Import[] {
  const imports: Import[] = [];
  const add = (node: ts.Node | undefined, isTypeOnly: boolean): void => {
    if (node === undefined || !ts.isStringLiteralLike(node)) return;
    const isOwn = node.text.startsWith('.');
    const target = isOwn ? path.posix.join(path.posix.dirname(file), node.text) : null;
    imports.push({ specifier: node.text, path: target, isTypeOnly, line: lineOf(node) });
  };
  walk(tree, (node) => {
    if (ts.isImportDeclaration(node)) {
      add(node.moduleSpecifier, node.importClause?.phaseModifier === ts.SyntaxKind.TypeKeyword);
    } else if (ts.isExportDeclaration(node)) {
      add(node.moduleSpecifier, node.isTypeOnly);
    } else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) {
      add(node.argument.literal, true);
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add(node.arguments[0], false);
    }
  });
  return imports;
}
