"""The special cases of evaluating a `Property`.

`sort` has the kinds of properties, `errors` the mistakes that a property's function can make,
`violations` the failures that are not reported, and `quiescence` the states that count as final.
`traits` tells the engines where and how a property is checked.
"""
