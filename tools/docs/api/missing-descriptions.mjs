// Finds the public declarations and members that have no doc comment. Three kinds need none:
//
// - code that is generated from .proto files;
// - a class member that a base class or an implemented interface declares, and so describes;
// - constructors, call signatures and index signatures, which the comment of their type describes.
//
// A `@deprecated` tag with a text counts as a description.

/** Takes the items of `readApi`, and returns `{ file, name }` with names such as "Client.put". */
export function missingDescriptions(items) {
  return items
    .filter(({ isGenerated }) => !isGenerated)
    .flatMap(({ file, name, declarations }) =>
      declarations.flatMap((one) => namesIn(one, name)).map((name) => ({ file, name })),
    );
}

function namesIn({ isNamed, description, deprecated, inheritedFrom, members }, name) {
  if (inheritedFrom) return [];
  const own = isNamed && !description && !deprecated ? [name] : [];
  return [
    ...own,
    ...members.flatMap((one) => namesIn(one, one.name ? `${name}.${one.name}` : name)),
  ];
}
