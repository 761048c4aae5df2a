// The weights of Sphinx's search. A newcomer should find the manual first, and the reference and notebooks after it.
var Scorer = {
  objNameMatch: 11,
  objPartialMatch: 4,
  objPrio: {},
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
  score([page, , , , score]) {
    if (page.startsWith("docs/reference/") || page === "notebooks/glossary") return score * 0.4;
    if (page.startsWith("docs/") || page === "SECURITY") return score;
    return score * 0.2;
  },
};
