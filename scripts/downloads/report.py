"""Tells scripts/test which tests to skip, and the user what is missing."""

from .debian import MIRROR_VARIABLE, Withdrawn

HELP = (
    f"To get them, install apt and debian-archive-keyring and set {MIRROR_VARIABLE} to a mirror that has the release,"
    " or put the programs into PATH"
)


def summary(missing):
    """One line about the optional items that are missing. `missing` maps their names to the errors."""
    if not missing:
        return ""
    names_by_reason = {}
    for name, error in missing.items():
        names_by_reason.setdefault(str(error).splitlines()[0], []).append(name)
    groups = [f"{', '.join(names)} ({reason})" for reason, names in names_by_reason.items()]
    return f"missing, so not tested: {'; '.join(groups)}. {HELP}."


def skip_filter(skips, missing, selected):
    """A nextest filter for the tests that cannot run."""
    texts = []
    for need, tests in skips.items():
        providers = [name for name in selected if name == need or name.startswith(f"{need}-")]
        if providers and all(name in missing for name in providers):
            texts += tests
    return " or ".join(f"test(#*{text}*)" for text in dict.fromkeys(texts)) or "none()"


def write(path, skips, missing, selected):
    """Writes three lines: the filter, the summary, and whether something is missing that Debian has not withdrawn."""
    is_avoidable = any(not isinstance(error, Withdrawn) for error in missing.values())
    lines = [skip_filter(skips, missing, selected), summary(missing), "yes" if is_avoidable else "no"]
    path.write_text("\n".join(lines) + "\n")
