"""Where the outages come from.

The postmortems are those listed in https://github.com/danluu/post-mortems, and only that list's summaries
were read. Each situation stages the kind of fault, not the original system.
"""

AIOPSLAB = "https://github.com/microsoft/AIOpsLab, problem "
RCAEVAL = "https://github.com/phamquiluan/RCAEval, fault type "


def postmortem(name):
    return f"{name}, in https://github.com/danluu/post-mortems"
