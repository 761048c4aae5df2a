def tests_of(f):
    return []
