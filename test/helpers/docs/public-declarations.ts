/**
 * Decides which declarations of the built package are public, and prints their signatures. A
 * declaration whose doc comment starts with "For internal use" stays in the package's types, but is
 * not public.
 */
import ts from 'typescript';
import { descriptionOf } from './doc-comments.ts';

/** The reference omits longer types, which are easier to read in an editor. */
const TYPE_LENGTH_MAX = 240;

export interface Signature {
  /** One line of TypeScript, or an empty string if the reference shows no signature. */
  readonly text: string;
  /** The package's own types that the text mentions. */
  readonly types: readonly ts.Symbol[];
}

const NO_SIGNATURE: Signature = { text: '', types: [] };

export function isInternal(node: ts.Declaration): boolean {
  return descriptionOf(node).startsWith('For internal use');
}

/** Returns true for a symbol that the package itself declares, other than a type parameter. */
export function isOwn({ flags, declarations = [] }: ts.Symbol): boolean {
  return !(flags & ts.SymbolFlags.TypeParameter) && declarations.some(isInPackage);
}

function isInPackage(node: ts.Node): boolean {
  return /\/dist\/(?:lib|actors|workers)\//.test(node.getSourceFile().fileName);
}

export function resolveAlias(symbol: ts.Symbol, checker: ts.TypeChecker): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}

export function nameOf(node: ts.Declaration): string {
  return ts.getNameOfDeclaration(node)?.getText() ?? 'constructor';
}

export class PublicDeclarations {
  private readonly checker: ts.TypeChecker;
  private readonly exported: ReadonlySet<ts.Symbol>;

  constructor(checker: ts.TypeChecker, exported: readonly ts.Symbol[]) {
    this.checker = checker;
    this.exported = new Set(exported);
  }

  /** Returns the public members of a class or interface, including inherited ones. */
  membersOf(symbol: ts.Symbol): ts.Declaration[] {
    if (!(symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface))) return [];
    const statics =
      symbol.flags & ts.SymbolFlags.Class && this.exported.has(symbol)
        ? [
            ...this.checker.getTypeOfSymbol(symbol).getProperties(),
            symbol.members?.get(ts.InternalSymbolName.Constructor),
          ]
        : [];
    const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
    return [...statics, ...this.checker.getDeclaredTypeOfSymbol(symbol).getProperties()]
      .flatMap((member) => member?.declarations ?? [])
      .filter((node) => isInPackage(node) && !isInternal(node))
      .filter((node) => (ts.getCombinedModifierFlags(node) & hidden) === 0)
      .filter((node) => !/^(?:#|\[(?!Symbol\.))/.test(nameOf(node)));
  }

  /**
   * Prints a declaration. A class or interface has no signature apart from those of its members.
   *
   * @throws {Error} if the signature mentions an internal type
   */
  signatureOf(declaration: ts.Declaration): Signature {
    if (ts.isClassLike(declaration) || ts.isInterfaceDeclaration(declaration)) return NO_SIGNATURE;
    const types: ts.Symbol[] = [];
    let mentionsHiddenValue = false;
    const substituteNode = (_hint: ts.EmitHint, node: ts.Node): ts.Node => {
      const symbol = this.ownSymbolAt(node);
      if (symbol === undefined) return node;
      if (!this.exported.has(symbol)) {
        const primitive = this.primitiveOf(node);
        if (primitive !== null) return ts.factory.createTypeReferenceNode(primitive);
        mentionsHiddenValue ||= ts.isTypeQueryNode(node);
      }
      if (!ts.isTypeReferenceNode(node) && !ts.isImportTypeNode(node)) return node;
      if (symbol.declarations!.some(isInternal)) {
        throw new Error(`The public ${nameOf(declaration)} uses the internal type ${symbol.name}.`);
      }
      types.push(symbol);
      // The declared name replaces `import('…').Name` and the local name of a renamed import.
      return ts.factory.createTypeReferenceNode(symbol.name, node.typeArguments);
    };
    const text = ts
      .createPrinter({ removeComments: true }, { substituteNode })
      .printNode(ts.EmitHint.Unspecified, declaration, declaration.getSourceFile())
      .replace(/\s+/g, ' ')
      .replace(/^(?:export |declare |readonly )+|readonly (?=\w+\??:)|;$|;(?= \})/g, '')
      .replace(/(?<=\[) | (?=\])/g, '')
      .replace(/^(\w+\?: .*) \| undefined$/, '$1');
    const isOptional =
      ts.isTypeAliasDeclaration(declaration) || ts.isVariableDeclaration(declaration);
    const isUnreadable = mentionsHiddenValue || text.length > TYPE_LENGTH_MAX;
    return isOptional && isUnreadable ? NO_SIGNATURE : { text, types };
  }

  /** Returns the package's own symbol that a type node refers to, if there is one. */
  private ownSymbolAt(node: ts.Node): ts.Symbol | undefined {
    if (ts.isIndexedAccessTypeNode(node)) return this.ownSymbolAt(node.objectType);
    let name: ts.Node | undefined;
    if (ts.isTypeReferenceNode(node)) name = node.typeName;
    else if (ts.isImportTypeNode(node)) name = node.qualifier;
    else if (ts.isTypeQueryNode(node)) name = node.exprName;
    const found = name && this.checker.getSymbolAtLocation(name);
    const symbol = found && resolveAlias(found, this.checker);
    return symbol && isOwn(symbol) ? symbol : undefined;
  }

  /** Spells out a branded number or a union of strings. Returns `null` for any other type. */
  private primitiveOf(node: ts.Node): string | null {
    const type = this.checker.getTypeAtLocation(node);
    if (type.isIntersection() && type.types.some(({ flags }) => flags & ts.TypeFlags.Number)) {
      return 'number';
    }
    if (!type.isUnion() || !type.types.every((member) => member.isStringLiteral())) return null;
    const union = type.types
      .map(({ value }) => `'${value}'`)
      .sort()
      .join(' | ');
    return ts.isArrayTypeNode(node.parent) ? `(${union})` : union;
  }
}
